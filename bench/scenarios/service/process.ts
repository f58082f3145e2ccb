/** The application of the service benchmark: separate clients of one store, in an open loop. @module */
import { seededRandom } from "#runtime";
import { keyName } from "../../load/requests.ts";
import { Histogram } from "../../report/histogram.ts";
import type { ApplicationSpec } from "../client/process.ts";
import { connect, type Store } from "../client/stores.ts";
import { recordKey } from "../large/records.ts";
import { type Arrival, sendWhenDue, streamArrivals } from "./arrivals.ts";

export interface ServiceRound {
  readonly perSecond: number;
  readonly durationMs: number;
  readonly seed: string;
}

export interface Latencies {
  readonly getP50Us: number;
  readonly putP50Us: number;
  readonly getP99Us: number;
  readonly putP99Us: number;
  /** From when a call was due until it started, which the other figures exclude. */
  readonly lateP99Us: number;
}

export interface ServiceResult extends Latencies {
  /** Of all calls. A failed one counts with the client's timeout. */
  readonly p99Us: number;
  readonly calls: number;
  readonly failures: number;
  readonly lastFailure: string;
  /** The total over the round. */
  readonly clientCpuUs: number;
}

export interface ServiceSpec extends ApplicationSpec {
  readonly clients: number;
  /** The number of records of a large data set. The keys are spread among them, and so over all shards. */
  readonly amongRecords?: number;
}

/** etcd accepts 128 operations in a transaction. */
const preloadBatch = 100;
const timeoutUs = 10_000_000;

const spec = JSON.parse(process.argv[2] ?? "") as ServiceSpec;
const keys = Array.from({ length: spec.keys }, (_, at) =>
  spec.amongRecords === undefined
    ? keyName(at)
    : `${recordKey(Math.floor((at * spec.amongRecords) / spec.keys))}/${at}`,
);
const valueSource = seededRandom("values");
const values = Array.from({ length: 1024 }, () => Buffer.from(valueSource.hex(spec.valueBytes), "hex"));
const valueAt = (at: number): Buffer => values[at % values.length] as Buffer;

let isEnded = false;

/** Writes in batches, because a request per key would warm a store more than the warm-up does. */
async function connectAndPreload(): Promise<readonly Store[]> {
  const stores = await Promise.all(Array.from({ length: spec.clients }, () => connect(spec)));
  for (let from = 0; from < keys.length; from += preloadBatch) {
    const batch = keys.slice(from, from + preloadBatch).map((key, at) => [key, valueAt(from + at)] as const);
    await stores[0]?.putAll(batch);
  }
  return stores;
}

async function run(stores: readonly Store[], round: ServiceRound): Promise<ServiceResult> {
  const arrivals = streamArrivals({ ...spec, ...round }, seededRandom(round.seed));
  const latencies = { get: new Histogram(), put: new Histogram(), late: new Histogram() };
  const before = process.cpuUsage();
  const beginMs = performance.now();
  const send = async (arrival: Arrival, at: number): Promise<void> => {
    const [store, key] = [stores[arrival.client] as Store, keys[arrival.key] as string];
    const startMs = performance.now();
    latencies.late.record((startMs - beginMs - arrival.dueMs) * 1000);
    if (arrival.call === "put") await store.put(key, valueAt(at));
    else if ((await store.get(key)) !== spec.valueBytes) throw new Error(`${key} has a wrong value`);
    latencies[arrival.call].record((performance.now() - startMs) * 1000);
  };
  const { failures, lastFailure } = await sendWhenDue(arrivals, send, () => isEnded);
  const all = new Histogram(latencies.get.counts);
  all.add(latencies.put);
  for (let failed = 0; failed < failures; failed++) all.record(timeoutUs);
  const { user, system } = process.cpuUsage(before);
  return {
    p99Us: all.quantileUs(0.99),
    calls: all.total - failures,
    failures,
    lastFailure,
    getP50Us: latencies.get.quantileUs(0.5),
    putP50Us: latencies.put.quantileUs(0.5),
    getP99Us: latencies.get.quantileUs(0.99),
    putP99Us: latencies.put.quantileUs(0.99),
    lateP99Us: latencies.late.quantileUs(0.99),
    clientCpuUs: user + system,
  };
}

let connected: Promise<readonly Store[]> | undefined;
process.on("message", async (round: ServiceRound | "end") => {
  isEnded = round === "end";
  if (round === "end") return;
  connected ??= connectAndPreload();
  process.send?.(await run(await connected, round));
});
// Exit with the parent.
process.on("disconnect", () => process.exit());
