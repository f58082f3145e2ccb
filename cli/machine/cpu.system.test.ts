import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { cpuQuotaOf } from "./control-group.ts";
import { coreTimesOf, processCpu, spareCoresBetween } from "./cpu.ts";

function rootWith(files: Record<string, string>): string {
  const root = mkdtempSync(join(tmpdir(), "kvorum-cpu-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${content}\n`);
  }
  return root;
}

const v2 = {
  "proc/self/cgroup": "0::/a/b",
  "proc/self/mountinfo": "30 23 0:26 / /cg rw - cgroup2 cgroup2 rw",
};
const v1 = {
  "proc/self/cgroup": "6:cpuset:/other\n5:cpu,cpuacct:/a\n0::/",
  "proc/self/mountinfo":
    "36 27 0:32 / /set rw - cgroup cgroup rw,cpuset\n37 36 0:33 / /cg rw - cgroup cgroup rw,cpu,cpuacct",
  "cg/a/cpu.cfs_period_us": "20000",
};

it.each<[string, Record<string, string>, object | undefined]>([
  ["no control groups", {}, undefined],
  ["v2 without a quota", { ...v2, "cg/a/b/cpu.max": "max 100000" }, undefined],
  ["v1 without a quota", { ...v1, "cg/a/cpu.cfs_quota_us": "-1" }, undefined],
  ["an unreadable quota", { ...v2, "cg/a/b/cpu.max": "50000 0" }, undefined],
  [
    "v1",
    { ...v1, "cg/a/cpu.cfs_quota_us": "5000", "cg/a/cpu.stat": "nr_periods 9\nnr_throttled 3" },
    { cores: 0.25, throttledMs: 60 },
  ],
  [
    "a lower v2 quota above",
    { ...v2, "cg/a/b/cpu.max": "400000 100000", "cg/a/cpu.max": "150000 100000" },
    { cores: 1.5, throttledMs: 0 },
  ],
])("reads the CPU quota with %s", (_, files, want) => {
  expect(cpuQuotaOf(rootWith(files))).toEqual(want);
});

it("counts the idle time of only the cores on which the process may run", () => {
  const cores = [0, 1, 2, 3].map((core) => `cpu${core} 5 0 5 ${10 ** core} 1 0 0 0`);
  const stat = { "proc/stat": ["cpu  20 0 20 1111 4 0 0 0", ...cores].join("\n") };
  expect(coreTimesOf(false, rootWith(stat))).toEqual({ freeMs: 11_150, takenMs: 400 });
  const pinned = rootWith({ ...stat, "proc/self/status": "Name:\tnode\nCpus_allowed_list:\t0,2-3" });
  expect(coreTimesOf(false, pinned)).toEqual({ freeMs: 11_040, takenMs: 300 });
});

it("counts nice work as free time, unless the process is nice itself, and stolen time as taken", () => {
  const root = rootWith({ "proc/stat": "cpu0 1 20 2 300 0 7 7 4 0 0" });
  expect(coreTimesOf(false, root)).toEqual({ freeMs: 3_200, takenMs: 70 });
  expect(coreTimesOf(true, root)).toEqual({ freeMs: 3_000, takenMs: 270 });
});

it("R124: a process that fills its only core is not contended, unless others take much of it", () => {
  const from = { atMs: 0, usedMs: 0, freeMs: 1, takenMs: 0, quota: undefined };
  const to = { ...from, atMs: 1_000, takenMs: 1_000 };
  expect(spareCoresBetween(from, { ...to, usedMs: 900 })).toBe(Infinity);
  expect(spareCoresBetween(from, { ...to, usedMs: 500 })).toBe(0);
  expect(spareCoresBetween(from, { ...to, usedMs: 1_000, takenMs: 2_000 })).toBe(0);
});

it("an exhausted quota leaves no spare core only if other processes have used it", () => {
  const from = { atMs: 0, usedMs: 0, freeMs: 1, takenMs: 0, quota: { cores: 2, throttledMs: 0 } };
  const to = { atMs: 1_000, freeMs: 6_001, takenMs: 3_000, quota: { cores: 2, throttledMs: 900 } };
  expect(spareCoresBetween(from, { ...to, usedMs: 600 })).toBe(0);
  expect(spareCoresBetween(from, { ...to, usedMs: 1_900 })).toBe(6);
});

it("counts the CPU time of this process", async () => {
  const source = processCpu();
  const before = source(0);
  await expect.poll(() => source(0).usedMs).toBeGreaterThan(before.usedMs);
  expect(before.quotaCores).toBeGreaterThan(0);
});
