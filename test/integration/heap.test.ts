import { expect, it } from "vitest";
import { runCommand } from "../support/launcher/command.ts";
import { root } from "../support/launcher/root.ts";

const mebibyte = 2 ** 20;

/** @returns the largest semi-space, in MiB, while short-lived objects survive their first collection */
async function semiSpaceMibAfter(call: string) {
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
  // The flag gives every version the limit of Node 24.
  const flags = ["--max-semi-space-size=64", "--input-type=module"];
  const { out, err } = await runCommand(process.execPath, [...flags, "-e", code], { folder: root });
  expect(err).toBe("");
  return Number(out) / mebibyte;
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
