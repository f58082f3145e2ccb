/** The application of the operations benchmark: separate clients of one store, in an open loop. @module */
import { seededRandom } from "#runtime";
import { Histogram } from "../../report/histogram.ts";
import type { ApplicationSpec } from "../client/process.ts";
import { type Arrival, drawArrivals, sendWhenDue } from "../service/arrivals.ts";
import { type Fixture, keysPerPrefix, type Operation, preload } from "./fixture.ts";
import { operations } from "./operations.ts";
import type { RowName } from "./rows.ts";
import { connectFully, type FullStore } from "./stores.ts";

export interface OperationRound {
  readonly kind: "round";
  readonly operation: RowName;
  /** Without a rate, the round is a single call. */
  readonly perSecond: number | undefined;
  readonly durationMs: number;
  readonly seed: string;
}

/** A failure of any request but a round ends the process. */
export type OperationRequest =
  | { readonly kind: "preload" }
  | { readonly kind: "prepare" | "end"; readonly operation: RowName }
  | OperationRound;

export interface OperationResult {
  readonly calls: number;
  readonly failures: number;
  readonly lastFailure: string;
  readonly p50Us: number;
  readonly p99Us: number;
}

const clients = 10;

const spec = JSON.parse(process.argv[2] ?? "") as ApplicationSpec;
const stores: FullStore[] = [];
const fixture: Fixture = {
  storeAt: (number) => stores[number % clients] as FullStore,
  prefixes: Math.ceil(spec.keys / keysPerPrefix),
  watches: 1_000,
  value: Buffer.from(seededRandom("values").hex(spec.valueBytes), "hex"),
};
const prepared = new Map<RowName, Operation>();
let nextId = 0;

async function connectAndPreload(): Promise<void> {
  while (stores.length < clients) stores.push(await connectFully(spec));
  await preload(fixture);
}

async function run({ operation, perSecond, durationMs, seed }: OperationRound): Promise<OperationResult> {
  const { call } = prepared.get(operation) as Operation;
  const arrivals: readonly Omit<Arrival, "call">[] =
    perSecond === undefined
      ? [{ dueMs: 0, client: 0, key: 0 }]
      : drawArrivals({ perSecond, durationMs, clients, keys: 2 ** 30 }, seededRandom(seed));
  const latencies = new Histogram();
  const failures = await sendWhenDue(arrivals, async ({ client, key }) => {
    let elapsedMs = 0;
    const timed = async <T>(work: () => Promise<T>): Promise<T> => {
      const startMs = performance.now();
      const result = await work();
      elapsedMs = performance.now() - startMs;
      return result;
    };
    await call({ store: fixture.storeAt(client), draw: key, id: nextId++, timed });
    latencies.record(elapsedMs * 1000);
  });
  const [p50Us, p99Us] = [latencies.quantileUs(0.5), latencies.quantileUs(0.99)];
  return { ...failures, calls: latencies.total, p50Us, p99Us };
}

async function serve(request: OperationRequest): Promise<object> {
  if (request.kind === "round") return run(request);
  if (request.kind === "preload") await connectAndPreload();
  else if (request.kind === "end") await prepared.get(request.operation)?.end?.();
  else prepared.set(request.operation, await operations[request.operation](fixture));
  return {};
}

process.on("message", async (request: OperationRequest) => process.send?.(await serve(request)));
// Exit with the parent.
process.on("disconnect", () => process.exit());
