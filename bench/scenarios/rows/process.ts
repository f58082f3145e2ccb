/**
 * Fills or opens a store with the storage module of any build. It is a process of its own, so that its heap
 * and CPU time are the store's. It needs `--expose-gc`.
 * @module
 */
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { realClock, seededRandom, silentLogger } from "#runtime";
import type * as Storage from "#storage";
import { recordKey, valueSource } from "../large/records.ts";
import type { Fill, Footprint, StoreJob } from "./store.ts";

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
  // A static import would add this build's module to the heap of another build.
  const { dataKey, encodeValueRow } = await import("#proto");
  const random = seededRandom("rows");
  const drawValue = valueSource(valueBytes);
  const batchRows = Math.ceil(batchValueBytes / valueBytes);
  const values = Array.from({ length: valueCount }, () =>
    encodeValueRow({ revision: 1, contentType: "", value: Buffer.from(drawValue(random)) }),
  );
  const engine = open();
  const write = promisify(engine.write.bind(engine));
  for (let row = 0; row < rows; ) {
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

async function measureOpening(): Promise<Footprint> {
  storage.loadBinding();
  const before = process.cpuUsage();
  const engine = open();
  // A store may postpone work until its first use.
  const { keys } = engine.approximateSize({ family: "data", start: new Uint8Array(0) });
  const { user, system } = process.cpuUsage(before);
  // Buffers are freed some time after the collection that finds them.
  globalThis.gc?.();
  await pause(200);
  globalThis.gc?.();
  const { heapUsed, arrayBuffers, rss } = process.memoryUsage();
  await engine.close();
  return {
    heapBytes: heapUsed + arrayBuffers,
    residentBytes: rss,
    cpuUs: user + system,
    estimatedRows: keys,
  };
}

if (job.fill === undefined) process.stdout.write(JSON.stringify(await measureOpening()));
else await fill(job.fill);
