/** Fills a store with the storage module of any build. @module */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { dataKey, encodeValueRow } from "#proto";
import { realClock, seededRandom, silentLogger } from "#runtime";
import type * as Storage from "#storage";
import { recordKey, valueSource } from "../large/records.ts";
import type { Fill, StoreJob } from "./store.ts";

const batchValueBytes = 100_000;
/** A sync lets the event loop run, which the engine's background work needs. */
const syncEveryBatches = 100;
const progressEveryRows = 5_000_000;
/** The rows share this many values, too many for two in a block to be equal. */
const valueCount = 10_007;

const job = JSON.parse(process.argv[2] ?? "") as StoreJob;
const storage: typeof Storage = await import(pathToFileURL(join(job.checkout, "dist/storage/mod.js")).href);

function open(): Storage.Engine {
  const memoryBytes = job.memoryMib * 2 ** 20;
  return storage.openRocks(job.directory, { logger: silentLogger, clock: realClock(), memoryBytes });
}

/** Writes in key order, so that compactions move tables instead of rewriting them. */
async function fill({ keyspace, rows, valueBytes }: Fill): Promise<void> {
  const random = seededRandom("rows");
  const drawValue = valueSource(valueBytes);
  const batchRows = Math.ceil(batchValueBytes / valueBytes);
  const values = Array.from({ length: valueCount }, () =>
    encodeValueRow({ revision: 1, contentType: "", value: Buffer.from(drawValue(random)) }),
  );
  const engine = open();
  const write = promisify(engine.write.bind(engine));
  for (let row = 0; row < rows;) {
    const batch = engine.batch();
    for (const end = Math.min(rows, row + batchRows); row < end; row++)
      batch.put(
        "data",
        dataKey(keyspace, Buffer.from(recordKey(row))),
        values[row % valueCount] as Uint8Array,
      );
    await write(batch, { sync: row % (syncEveryBatches * batchRows) === 0 });
    if (row % progressEveryRows === 0) process.stderr.write(`${job.directory}: ${row} of ${rows} rows\n`);
  }
  await promisify(engine.maintenance.flush)();
  await engine.close();
}

await fill(job.fill);
