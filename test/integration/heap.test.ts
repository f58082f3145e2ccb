import { expect, it } from "vitest";
import { runCommand } from "../support/launcher/command.ts";
import { root } from "../support/launcher/root.ts";

const mebibyte = 2 ** 20;

/** Runs a module in a process of its own. @returns the number of bytes that it prints, in MiB */
async function mibPrintedBy(code: string, flags: readonly string[]) {
  const args = [...flags, "--input-type=module", "-e", code];
  const { out, err } = await runCommand(process.execPath, args, { folder: root });
  expect(err).toBe("");
  return Number(out) / mebibyte;
}

/** @returns the largest semi-space, in MiB, while short-lived objects survive their first collection */
function semiSpaceMibAfter(call: string) {
  const code = `import { getHeapSpaceStatistics } from "node:v8";
    import { setImmediate } from "node:timers/promises";
    import * as heap from "./dist/cli/machine/heap.js";
    heap.${call};
    const live = new Array(200_000);
    let largest = 0;
    for (let turn = 0; turn < 1_500; turn++) {
      for (let n = 2_000 * turn; n < 2_000 * (turn + 1); n++) live[n % live.length] = [n];
      const space = getHeapSpaceStatistics().find((one) => one.space_name === "new_space");
      largest = Math.max(largest, space.space_used_size + space.space_available_size);
      await setImmediate();
    }
    console.log(largest);`;
  // The limit must not depend on the host. Pretenuring would move the load out of the young generation.
  // During incremental marking, V8 adds pages to a full semi-space for as long as the marking takes.
  const flags = ["--max-semi-space-size=64", "--no-allocation-site-pretenuring", "--no-incremental-marking"];
  return mibPrintedBy(code, flags);
}

it("the young generation grows with a node's memory budget, and no further", async () => {
  const small = await semiSpaceMibAfter(`sizeHeapForServer(${384 * mebibyte})`);
  expect(small).toBeGreaterThan(4);
  expect(small).toBeLessThanOrEqual(12);
  expect(await semiSpaceMibAfter(`sizeHeapForServer(${4_096 * mebibyte})`)).toBeGreaterThan(16);
});

it("the young generation of a long stream stays small", async () => {
  expect(await semiSpaceMibAfter("sizeHeapForStream()")).toBeLessThanOrEqual(16);
});

/**
 * Allocates buffers that survive into the old generation. The limit's clock advances a second for each MiB.
 * V8 paces its marking by the real clock, so each turn takes at least a millisecond.
 * @returns the largest size of the uncollected buffers, in MiB
 */
function buffersMibAfter(call: string) {
  const code = `import { setTimeout } from "node:timers/promises";
    import * as heap from "./dist/cli/machine/heap.js";
    let allocatedMib = 0;
    performance.now = () => 1_000 * allocatedMib;
    heap.${call};
    const state = Array.from({ length: 300_000 }, (_, n) => ({ n, text: "key " + n }));
    const log = new Array(200);
    let garbage, largest = 0;
    for (let turn = 0; turn < 3_584; turn++) {
      log[turn % log.length] = [Buffer.alloc(16_384), new Array(200).fill(turn)];
      allocatedMib += 1 / 64;
      for (let n = 0; n < 10; n++) garbage = new Array(3_000).fill(n);
      largest = Math.max(largest, process.memoryUsage().arrayBuffers);
      await setTimeout(1);
    }
    console.log(state.length > 0 && largest);`;
  // The collector neither waits for helper threads on a busy machine, nor starts because time has passed.
  return mibPrintedBy(code, ["--single-threaded-gc", "--no-memory-reducer"]);
}

it("a small memory budget limits the buffers that await a full collection", async () => {
  const [small, roomy] = await Promise.all(
    [384, 4_096].map((mib) => buffersMibAfter(`sizeHeapForServer(${mib * mebibyte})`)),
  );
  // The limit is 12 MiB. A roomy budget has none, and shows that this load would exceed the bound.
  const boundMib = 28;
  expect(small).toBeLessThan(boundMib);
  expect(roomy).toBeGreaterThan(boundMib);
});

it("a small buffer that is kept retains little of the larger ones around it", async () => {
  const code = `import * as heap from "./dist/cli/machine/heap.js";
    heap.sizeHeapForServer(undefined);
    const keys = Array.from({ length: 1_024 }, (_, n) => {
      for (const bytes of [20_000, 20_000, 20_000, 2_000, 2_000]) Buffer.allocUnsafe(bytes);
      return Buffer.from("key " + n);
    });
    const blocks = new Set(keys.map((key) => key.buffer));
    console.log(blocks.values().reduce((sum, block) => sum + block.byteLength, 0));`;
  const mib = await mibPrintedBy(code, []);
  expect(mib).toBeGreaterThan(0);
  expect(mib).toBeLessThan(5);
});

/** @returns the peak of V8's allocations outside the heap, in MiB, while many functions turn hot at once */
function compilerMibAfter(call: string) {
  const code = `import { getHeapStatistics } from "node:v8";
    import * as heap from "./dist/cli/machine/heap.js";
    heap.${call};
    const body = Array.from({ length: 100 }, (_, n) => "if (o.a > " + n + ") o.b = (o.b + o.a) | 0;").join("");
    let waiting = Array.from({ length: 300 }, (_, n) => new Function("o", body + "return " + n));
    const operand = { a: 100, b: 0 };
    while (waiting.length > 0) {
      for (const run of waiting) run(operand);
      waiting = waiting.filter((run) => !%ActiveTierIsMaglev(run));
    }
    console.log(getHeapStatistics().peak_malloced_memory);`;
  // Without the last tier, each function stays at the tier that the loop waits for.
  return mibPrintedBy(code, ["--allow-natives-syntax", "--no-turbofan"]);
}

it("a server frees the memory of each compilation while others are waiting", async () => {
  const mib = await compilerMibAfter(`sizeHeapForServer(${384 * mebibyte})`);
  expect(mib).toBeGreaterThan(0);
  // All compilations together take over twice this bound.
  expect(mib).toBeLessThan(150);
});
