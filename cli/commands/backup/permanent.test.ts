import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { DirectoryStore } from "#backup";
import { ArchiveFixture } from "#backup/testing";
import { CliFixture, problem } from "../../testing/fixture.ts";

it.each([
  ["backup", 401, "unauthenticated", 78],
  ["restore", 401, "unauthenticated", 78],
  ["restore", 500, "internal", 1],
])(
  "%s --follow with --permanent-exit-code, after a %i %s, exits with %i",
  async (name, status, code, exit) => {
    const fixture = await CliFixture.open();
    const folder = mkdtempSync(join(tmpdir(), "kvorum-permanent-"));
    onTestFinished(() => {
      fixture.close();
      rmSync(folder, { recursive: true });
    });
    await ArchiveFixture.create(new DirectoryStore(folder));
    fixture.respond = () => problem(status, code);
    const err = expect.stringContaining(code);
    const argv = [name, folder, "--follow"];
    expect(await fixture.kvorum([...argv, "--permanent-exit-code", "78"])).toMatchObject({ code: exit, err });
    expect(await fixture.kvorum(argv)).toMatchObject({ code: 1, err });
  },
);
