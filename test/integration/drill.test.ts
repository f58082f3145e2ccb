// @module-tag slow
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { freePorts } from "#transport/testing/ports";
import { runCommand } from "../support/launcher/command.ts";
import { assertBuilt, kvorumMain, root } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";

const scope = new Scope();
afterAll(() => scope.end());

/** The commands under a heading of docs/guides/backup-and-recovery.md, verbatim. */
function commandsUnder(heading: string): string {
  const text = readFileSync(join(root, "docs/guides/backup-and-recovery.md"), "utf8");
  const section = text.split(`# ${heading}\n`)[1] ?? "";
  const block = /```sh\n([\s\S]*?)```/.exec(section)?.[1];
  if (block === undefined)
    throw new Error(`docs/guides/backup-and-recovery.md has no commands under "${heading}"`);
  return block;
}

it("the drill of docs/guides/backup-and-recovery.md: a backup, two of three disks lost, recovery of the remaining node, and a restore", async () => {
  assertBuilt();
  const folder = scope.folder();
  const command = `#!/bin/sh\nexec "${process.execPath}" "${kvorumMain}" "$@"\n`;
  writeFileSync(join(folder, "kvorum"), command, { mode: 0o755 });
  const firstPort = await freePorts(4);
  const { code, out, err } = await runCommand("sh", ["-ec", commandsUnder("Recovery drill")], {
    folder,
    environment: {
      PATH: `${folder}:${process.env["PATH"]}`,
      KVORUM_HTTP_PORT: `${firstPort}`,
      KVORUM_NATS_PORT: `${firstPort + 3}`,
      KVORUM_SHARDS: "4",
    },
  });
  expect(code, err).toBe(0);
  const [before = "", after = ""] = out.split(/^recovered n3: .*$/m);
  expect(before).toMatch(/surviving: n3; permanently lost: n1, n2/);
  expect(before.match(/default +n3 +(up to 20\S+Z|nothing: the replica has applied no write)/g)).toHaveLength(
    4,
  );
  expect(before).toContain("up to 20");
  // A value written to a pipe has no trailing newline.
  expect(after).toMatch(/^againrestored 0 keys, kept 1 that are newer in the cluster$/m);
  expect(after).toMatch(/^\w+ +shards: 4 total, 0 leaderless/m);
});
