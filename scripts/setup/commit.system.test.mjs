import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { commitOf } from "./commit.mjs";

it("names a checkout's commit, marks changed sources, and knows none for a copy inside it", () => {
  const root = mkdtempSync(join(tmpdir(), "kvorum-commit-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const settings = ["user.name=test", "user.email=test@example.com", "commit.gpgsign=false"];
  const git = (/** @type {string[]} */ ...args) =>
    execFileSync("git", [...settings.flatMap((each) => ["-c", each]), ...args], { cwd: root }).toString();
  git("init", "--quiet");
  expect(commitOf(root, undefined)).toBe("");
  for (const name of ["a.ts", "README.md"]) writeFileSync(join(root, name), "1");
  git("add", ".");
  git("commit", "--quiet", "--message=first");
  const head = git("rev-parse", "HEAD").slice(0, 12);
  writeFileSync(join(root, "README.md"), "2");
  expect(commitOf(root, "")).toBe(head);
  writeFileSync(join(root, "a.ts"), "2");
  expect(commitOf(root, undefined)).toBe(`${head}-dirty`);
  mkdirSync(join(root, "copy"));
  expect(commitOf(join(root, "copy"), undefined)).toBe("");
});

it("takes a given commit, and rejects other text", () => {
  expect(commitOf(tmpdir(), "0123456789abcdef0123")).toBe("0123456789ab");
  expect(() => commitOf(tmpdir(), "main")).toThrow("KVORUM_BUILD_COMMIT must be 7 to 64 hexadecimal digits");
});
