// @module-tag slow
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import { crashFamilies, type Opener, openers } from "../testing/crash-child.ts";
import { startCrashChild } from "../testing/crash-process.ts";

const strace = spawnSync("strace", ["-o", "/dev/null", "true"]).status === 0;
const options = { logger: silentLogger, clock: new VirtualClock() };

describe.each(Object.keys(openers) as Opener[])("%s in a child process", (opener) => {
  let dir: string;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "kvorum-crash-"));
  });
  afterEach(() => rmSync(dir, { recursive: true }));

  it("keeps every batch reported as synced, and no partial batch, after SIGKILL during writes", async () => {
    const child = startCrashChild(opener, dir, 1_000_000);
    let last = -1;
    let rejection: unknown;
    for await (const line of createInterface({ input: child.stdout! })) {
      last = Number(line.replace("synced ", ""));
      if (last !== 200) continue;
      rejection = await openers[opener](dir, options).catch((error: unknown) => error);
      child.kill("SIGKILL");
    }
    if (child.exitCode === null && child.signalCode === null) await once(child, "exit");
    expect(rejection, "opening it while the child runs").toMatchObject({ code: "locked" });
    expect(child.signalCode).toBe("SIGKILL");
    expect(last).toBeGreaterThanOrEqual(200);

    const engine = await openers[opener](dir, options);
    const counts = crashFamilies.map((family) => {
      const { rows } = engine.scan({ family, start: Buffer.from("0") }, { limit: 1_000_000 });
      return rows.length / 2;
    });
    for (let i = 0; i <= last; i++)
      expect(engine.get("data", Buffer.from(String(i))), `batch ${i}`).toBeDefined();
    expect(new Set(counts).size, "families with the same batches").toBe(1);
    await engine.close();
  });

  it("makes a sync system call before it reports a write as durable", async ({ skip }) => {
    skip(!strace, "strace is missing, or may not trace");
    const trace = join(dir, "trace");
    const filter = ["strace", "-f", "--seccomp-bpf", "-o", trace, "-e", "trace=fsync,fdatasync,write"];
    const child = startCrashChild(opener, join(dir, "node"), 20, filter);
    child.stdout?.resume();
    await once(child, "exit");
    let synced = false;
    let durable = 0;
    for (const line of readFileSync(trace, "latin1").split("\n")) {
      if (/f(data)?sync\(/.test(line)) synced = true;
      if (!line.includes('"synced ')) continue;
      expect(synced, `a sync before ${line}`).toBe(true);
      synced = false;
      durable += 1;
    }
    expect(durable).toBe(20);
  });
});
