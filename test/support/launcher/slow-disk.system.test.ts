// @module-tag slow
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { Scope } from "./scope.ts";
import { SlowDisk, type TableReads } from "./slow-disk.ts";

/** Runs a script that has `file`, an open file of 1 MiB, and `read`, which reads one of its 256 blocks. */
function readsOf(name: string, script: string): TableReads {
  const scope = new Scope();
  onTestFinished(() => scope.end());
  const folder = scope.folder();
  const disk = new SlowDisk(folder);
  writeFileSync(join(folder, name), Buffer.alloc(2 ** 20));
  const prelude = `const file = fs.openSync("${name}");
    const read = (block) => fs.readSync(file, Buffer.alloc(4096), 0, 4096, block * 4096);`;
  execFileSync(process.execPath, ["-e", prelude + script], { cwd: folder, env: disk.environment });
  // A change of the delays must keep the counts.
  disk.setDelays({ readMs: 1, syncMs: 2 });
  return disk.tableReads();
}

describe.runIf(process.platform === "linux")("the slow disk", () => {
  it.each(["1.sst", "1.blob", "1.wt"])("delays each random read of %s, and counts it by thread", (name) => {
    const script = "[9, 3, 5].forEach(read); fs.read(file, Buffer.alloc(1), 0, 1, 7, () => {});";
    expect(readsOf(name, script)).toEqual({ mainThread: 3, otherThreads: 1, waits: 4 });
  });

  it("delays a sequential reader once per 256 KiB", () => {
    const script = "for (let block = 0; block < 256; block++) read(block);";
    expect(readsOf("1.sst", script)).toEqual({ mainThread: 256, otherThreads: 0, waits: 4 });
  });

  it("ignores other files", () => {
    expect(readsOf("1.log", "read(1);")).toEqual({ mainThread: 0, otherThreads: 0, waits: 0 });
  });
});
