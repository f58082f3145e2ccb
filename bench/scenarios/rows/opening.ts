/** How the memory and CPU time of opening a store grow with its rows. @module */
import { resolve } from "node:path";
import { root } from "#test/support";
import { formatNumber, markdownTable } from "../../report/table.ts";
import type { Run } from "../../run.ts";
import { type Footprint, filledOnce, runStoreJob } from "./store.ts";

const mebibyte = 2 ** 20;
const titles = ["rows", "estimated rows", "heap MiB", "added heap MiB", "resident MiB", "CPU s"];

export async function measureOpenings(run: Run): Promise<string> {
  const checkouts = new Map([["kvorum", root]]);
  if (run.baseline !== undefined) checkouts.set("baseline", resolve(run.baseline));
  const table: string[][] = [];
  for (const [build, checkout] of checkouts) {
    let first: Footprint | undefined;
    for (const rows of run.openingRows) {
      const job = { checkout, memoryMib: run.rowsMemoryMib };
      const directory = await filledOnce(run, `opening-${build}-${rows}`, (directory) =>
        runStoreJob(run, { ...job, directory, fill: { keyspace: 1, rows } }),
      );
      if (run.fillOnly) continue;
      const found = JSON.parse(await runStoreJob(run, { ...job, directory })) as Footprint;
      first ??= found;
      const cells = [
        formatNumber(rows),
        formatNumber(found.estimatedRows),
        formatNumber(found.heapBytes / mebibyte, 1),
        formatNumber((found.heapBytes - first.heapBytes) / mebibyte, 1),
        formatNumber(found.residentBytes / mebibyte),
        formatNumber(found.cpuUs / 1e6, 2),
      ];
      run.log(`${build}: ${cells.map((cell, at) => `${cell} ${titles[at]}`).join(", ")}`);
      table.push([build, ...cells]);
    }
  }
  if (run.fillOnly) return "The stores are filled.";
  return markdownTable([{ title: "build", align: "left" }, ...titles.map((title) => ({ title }))], table);
}
