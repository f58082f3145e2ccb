import { expect, it } from "vitest";
import { memoryBytesMin as storageMin } from "#storage";
import { memory, memoryBytesMin } from "../args/flags.ts";
import { allocatorEnvironment, defaultMemoryBytes, memoryFlags } from "./memory.ts";

const mebibyte = 2 ** 20;

it.each([
  { where: "a container", limitMib: 512, nodes: undefined, wantMib: 512 },
  { where: "a container with a node per core", limitMib: 4096, nodes: 4, wantMib: 992 },
  { where: "a container below the least budget", limitMib: 200, nodes: undefined, wantMib: 256 },
  { where: "a host", limitMib: Infinity, nodes: undefined, wantMib: 8192 },
  { where: "a host with a node per core", limitMib: Infinity, nodes: 8, wantMib: 1024 },
  { where: "a control group without a limit", limitMib: 2 ** 44, nodes: undefined, wantMib: 8192 },
])("the default budget in $where is $wantMib MiB", ({ limitMib, nodes, wantMib }) => {
  const machine = {
    totalBytes: 16_384 * mebibyte,
    limitBytes: limitMib * mebibyte,
    sharedLimitBytes: Infinity,
  };
  expect(defaultMemoryBytes(machine, nodes)).toBe(wantMib * mebibyte);
});

it("--memory rejects a budget that storage cannot keep, and names the least", () => {
  expect(memoryBytesMin).toBe(storageMin);
  expect(() => memory.parse(["255MiB"])).toThrow(/at least 256MiB/);
});

it.each([
  ["returns large blocks to the system", 1023, "glibc.malloc.mmap_threshold=131072"],
  ["gets huge pages", 1024, "glibc.malloc.hugetlb=1"],
])("a supervised node %s with a budget of %i MiB", (_, budgetMib, tunables) => {
  expect(allocatorEnvironment(memoryFlags(budgetMib * mebibyte, 3))).toEqual({
    MALLOC_ARENA_MAX: "2",
    GLIBC_TUNABLES: tunables,
  });
});
