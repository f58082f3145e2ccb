import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, expect, it } from "vitest";
import { readSeeds, writeSeeds } from "./main-seeds.ts";

const folder = mkdtempSync(join(tmpdir(), "kvorum-seeds-"));
const fileOf = (name: string): URL => pathToFileURL(join(folder, name));
afterAll(() => rmSync(folder, { recursive: true }));

it("records the seeds after 1 of the mutants that exist, in the order of their names", () => {
  const file = fileOf("written.json");
  const record = new Map(Object.entries({ late: 7, early: 1, deleted: 4, another: 2 }));
  writeSeeds(file, record, ["late", "early", "another", "new"]);
  expect(readFileSync(file, "utf8")).toBe('{\n  "another": 2,\n  "late": 7\n}\n');
  expect(Object.fromEntries(readSeeds(file, expect.unreachable))).toEqual({ another: 2, late: 7 });
});

it("takes a missing or damaged record for an empty one, with a warning", () => {
  writeFileSync(fileOf("conflict.json"), "<<<<<<< HEAD");
  const warnings: string[] = [];
  for (const name of ["missing.json", "conflict.json"])
    expect(readSeeds(fileOf(name), (line) => warnings.push(line)).size).toBe(0);
  expect(warnings).toEqual([expect.stringContaining("ENOENT"), expect.stringContaining("SyntaxError")]);
});

it("ignores an entry that is no seed", () => {
  writeFileSync(fileOf("edited.json"), JSON.stringify({ text: "3", zero: 0, fraction: 1.5, sound: 3 }));
  expect([...readSeeds(fileOf("edited.json"), expect.unreachable)]).toEqual([["sound", 3]]);
});
