import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { controlGroupLimits } from "./control-group.ts";
import { defaultMemoryBytes } from "./memory.ts";

const gibibyte = 2 ** 30;
const unlimited = "9223372036854771712";

const v2 = (group: string): Record<string, string> => ({
  "proc/self/cgroup": `0::${group}`,
  "proc/self/mountinfo": "30 23 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate",
});
const v1 = (group: string, top = "/"): Record<string, string> => ({
  "proc/self/cgroup": `5:cpu,cpuacct:/\n4:memory:${group}\n0::/`,
  "proc/self/mountinfo": [
    "36 27 0:32 / /unified rw - cgroup2 cgroup2 rw",
    "37 36 0:33 / /cpu rw - cgroup cgroup rw,cpu,cpuacct",
    `40 36 0:36 ${top} /cg rw - cgroup cgroup rw,memory`,
  ].join("\n"),
});

it.each<[string, number, Record<string, string | number>]>([
  ["no control groups", 12, {}],
  ["v2 without a limit", 12, { ...v2("/a/b"), "cg/a/b/memory.max": "max", "cg/a/memory.max": "max" }],
  ["a v2 container", 20, { ...v2("/"), "cg/memory.max": 20 }],
  ["a v2 limit on the parent", 1, { ...v2("/a/b"), "cg/a/b/memory.max": "max", "cg/a/memory.max": 1 }],
  ["a lower v2 limit above", 1, { ...v2("/a/b/c"), "cg/a/b/c/memory.max": 8, "cg/a/memory.max": 1 }],
  ["a v2 throttle", 2, { ...v2("/a"), "cg/a/memory.max": 4, "cg/a/memory.high": 2 }],
  ["v2 reservations", 12, { ...v2("/a"), "cg/a/memory.low": 1, "cg/a/memory.min": 1 }],
  ["a limit that all pods of a host share", 12, { ...v2("/pods/a"), "cg/pods/memory.max": 23 }],
  [
    "a v1 limit on the parent",
    1,
    { ...v1("/a/b"), "cg/a/b/memory.limit_in_bytes": unlimited, "cg/a/memory.limit_in_bytes": 1 },
  ],
  [
    "a v1 reservation",
    12,
    { ...v1("/a"), "cg/a/memory.limit_in_bytes": unlimited, "cg/a/memory.soft_limit_in_bytes": 1 },
  ],
  [
    "a v1 container with a reservation",
    16,
    { ...v1("/a b/c", "/a\\040b/c"), "cg/memory.limit_in_bytes": 16, "cg/memory.soft_limit_in_bytes": 1 },
  ],
  [
    "a v1 limit above the container",
    1,
    {
      ...v1("/a/b", "/a/b"),
      "cg/memory.limit_in_bytes": unlimited,
      "cg/memory.stat": `cache 0\nhierarchical_memory_limit ${gibibyte}\nhierarchical_memsw_limit 5`,
    },
  ],
])("on a host of 24 GiB with %s, the default budget is %d GiB", (_, want, files) => {
  const root = mkdtempSync(join(tmpdir(), "kvorum-cgroup-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${typeof content === "number" ? content * gibibyte : content}\n`);
  }
  expect(defaultMemoryBytes({ totalBytes: 24 * gibibyte, ...controlGroupLimits(root) }) / gibibyte).toBe(
    want,
  );
});
