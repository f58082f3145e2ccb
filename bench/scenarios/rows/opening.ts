import { formatNumber, markdownTable } from "../../report/table.ts";
import { checkoutsOf, type Run } from "../../run.ts";
import { type Footprint, filledOnce, rowValueBytes, runStoreJob } from "./store.ts";

const mebibyte = 2 ** 20;
const titles = ["rows", "estimated rows", "heap MiB", "added heap MiB", "resident MiB", "CPU s"];

export async function measureOpenings(run: Run): Promise<string> {
  const table: string[][] = [];
  for (const [build, checkout] of checkoutsOf(run)) {
    let first: Footprint | undefined;
    for (const rows of run.openingRows) {
      const job = { checkout, memoryMib: run.rowsMemoryMib };
      const directory = await filledOnce(run, `opening-${build}-${rows}`, (directory) =>
        runStoreJob(run, { ...job, directory, fill: { keyspace: 1, rows, valueBytes: rowValueBytes } }),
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
