import { connect } from "node:net";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type { AdminRequest, TxnResult } from "#proto";
import {
  type AdminOutcome,
  type DumpIntent,
  type DumpOutcome,
  type Failure,
  type OpOutcome,
  type PlainWrite,
  plainWriteOf,
  type RangeDeleteIntent,
  type RangeDeleteOutcome,
  type ReadIntent,
  type ReadOutcome,
  RouteCache,
  Router,
  type ScanIntent,
  type ScanOutcome,
  Services,
  type TxnIntent,
  type TxnOutcome,
  type UndoIntent,
  type WatchIntent,
  type WatchListener,
} from "#router/routing";
import { type Clock, realClock, seededRandom, silentLogger, VirtualClock } from "#runtime";
import { HttpServer, type HttpServerOptions } from "../server/server.ts";

const noShards = { shards: [], nodes: [] };
const noVersions = { kind: "versions", versions: [], rest: undefined, earliestMicros: 0 } as const;
const nothingInFlight = { inFlight: 0, inFlightBytes: 0 };

/** A transaction that the router proposes in the compact encoding. */
export interface WriteIntent extends Pick<TxnIntent, "keyspace" | "timeoutMs"> {
  readonly key: Uint8Array;
  readonly operation: PlainWrite;
}

export type WriteOutcome = Extract<OpOutcome, { kind: "put" | "deleted" | "rejected" | "failed" }>;

/** The outcome of a transaction whose only operation has this outcome. */
export function txnOutcomeOf(outcome: WriteOutcome): TxnOutcome {
  if (outcome.kind === "failed") return outcome;
  const { shard, servedBy, attempts, ...result } = outcome;
  return { kind: "applied", succeeded: true, results: [result], replayed: false, shard, servedBy, attempts };
}

/** The shard and node that serve each request of the mock router. */
export const served = { shard: 7, servedBy: 2, attempts: 1 } as const;

/** The outcome of a transaction with this result. */
export function outcomeWith(result: TxnResult, replayed = false): TxnOutcome {
  return { ...result, replayed, ...served };
}

type CreateFixture = (...args: ConstructorParameters<typeof HttpFixture>) => HttpFixture;

/** @param onTestFinished - vitest's hook; each server is closed when the test that created it ends */
export function httpFixtures(onTestFinished: (end: () => Promise<void>) => void): CreateFixture {
  return (...args) => {
    const fixture = new HttpFixture(...args);
    onTestFinished(() => fixture.server.close(100));
    return fixture;
  };
}

const routeTable: Parameters<RouteCache["applyTable"]>[0] = {
  clusterId: "c".repeat(32),
  version: { term: 1, sequence: 1 },
  placementMembers: [1],
  nodes: [1, 2].map((id) => ({ id, name: `n${id}`, http: `127.0.0.1:${7400 + id}` })),
  keyspaces: [{ id: 1, name: "default", partition: "hash", slots: 256, replicas: 1 }],
  routes: [],
};

/** An HTTP server on a mock router, which records its calls and responds as the test specifies. */
export class HttpFixture {
  readonly writes: WriteIntent[] = [];
  readonly txns: TxnIntent[] = [];
  /** Of all writes, in either encoding. */
  readonly attributions: TxnIntent["attribution"][] = [];
  readonly reads: ReadIntent[] = [];
  readonly scans: ScanIntent[] = [];
  readonly views: DumpIntent[] = [];
  readonly rangeDeletes: RangeDeleteIntent[] = [];
  readonly undos: UndoIntent[] = [];
  readonly adminRequests: AdminRequest[] = [];
  readonly watches: WatchIntent[] = [];
  /** Returning undefined leaves the request pending. */
  onWrite: (intent: WriteIntent) => WriteOutcome | undefined = () => ({
    kind: "put",
    revision: 42,
    ...served,
  });
  onRun: (intent: TxnIntent) => TxnOutcome | undefined = () =>
    outcomeWith({ kind: "applied", succeeded: true, results: [{ kind: "put", revision: 42 }] });
  onRead: (intent: ReadIntent) => ReadOutcome | undefined = () => ({
    kind: "found",
    stored: { revision: 42, contentType: "text/plain", value: Buffer.from("value") },
    ...served,
  });
  /** Emits the events of a watch. By default there are none. */
  onWatch: (listener: WatchListener) => void = () => {};
  onScan: (intent: ScanIntent) => ScanOutcome = () => ({
    kind: "scanned",
    items: [],
    clockMicros: 99,
    shards: [7, 8],
    nodes: [1, 2],
  });
  onView: (intent: DumpIntent) => DumpOutcome = () => {
    throw new Error("unexpected dump");
  };
  onRangeDelete: (intent: RangeDeleteIntent) => RangeDeleteOutcome = () => ({
    kind: "range_deleted",
    deleted: 3,
    shards: [8, 7],
    nodes: [2],
  });
  /** Returning undefined leaves the request pending. */
  onAdmin: (request: AdminRequest) => AdminOutcome | undefined = () => ({
    kind: "ok",
    status: 200,
    body: {},
    servedBy: 1,
  });
  /** How long the router takes to respond. */
  delayMs = 0;
  readonly server: HttpServer;
  readonly cache: RouteCache;
  readonly accounts: Services["accounts"];
  readonly rates: Services["rates"];
  /** The clock of the accounts and their rates. */
  readonly routerClock: VirtualClock = new VirtualClock();
  readonly reservations: Services["reservations"];
  readonly #pendingAdmin: ((outcome: AdminOutcome) => void)[] = [];
  #pendingRead: (outcome: ReadOutcome) => void = () => {};

  constructor(options: Partial<HttpServerOptions> = {}) {
    const serverClock = realClock();
    const later = (run: () => void): void => {
      if (this.delayMs === 0) serverClock.soon(run);
      // On a busy machine a timer can fire before the callbacks of `soon` that were queued before it.
      else serverClock.after(this.delayMs, () => serverClock.soon(run));
    };
    const rpc = { call: () => {}, serve: () => {}, send: () => {}, forget: () => {} };
    const common = { clock: this.routerClock, random: seededRandom(1), rpc, logger: silentLogger };
    const cache = new RouteCache({ ...common, seeds: () => [], self: "1" });
    cache.applyTable(routeTable);
    this.cache = cache;
    const router = routerWithoutShards({ ...common, cache }, serverClock);
    const services = new Services(router, { rpc });
    services.undo = (intent, done) => done(this.#undo(intent));
    this.accounts = services.accounts;
    this.rates = services.rates;
    this.reservations = services.reservations;
    this.server = new HttpServer({
      clock: serverClock,
      name: "n1",
      version: "0.0.1",
      router: {
        largeReads: router.largeReads,
        stats: router.stats,
        load: router.load,
        snapshots: router.snapshots,
        raiseFloor: router.raiseFloor.bind(router),
        shardOf: router.shardOf.bind(router),
        ...nothingInFlight,
        execute: (intent, done) => {
          const outcome = this.#execute(intent);
          if (outcome !== undefined) later(() => done(outcome));
        },
        read: (intent, done) => {
          this.reads.push(intent);
          const outcome = this.onRead(intent);
          if (outcome === undefined) this.#pendingRead = done;
          else later(() => done(outcome));
        },
        watch: (intent, listener) => {
          this.watches.push(intent);
          serverClock.soon(() => this.onWatch(listener));
        },
        scan: (intent, done) => {
          this.scans.push(intent);
          const outcome = this.onScan(intent);
          later(() => done(outcome));
        },
        count: (_intent, done) => later(() => done({ ...noShards, kind: "counted", count: 0, rest: [] })),
        versions: (_intent, done) => later(() => done({ ...noShards, ...noVersions, isNearLimit: false })),
        dump: (intent, done) => {
          this.views.push(intent);
          const outcome = this.onView(intent);
          later(() => done(outcome));
        },
        purge: (_intent, done) => later(() => done({ kind: "purged", rest: undefined })),
        deleteRange: (intent, done) => later(done.bind(undefined, this.#deleteRange(intent))),
        admin: (request, _timeoutMs, done) => {
          this.adminRequests.push(request);
          const outcome = this.onAdmin(request);
          if (outcome === undefined) this.#pendingAdmin.push(done);
          else later(() => done(outcome));
        },
      },
      services,
      cache,
      logger: silentLogger,
      random: common.random,
      limits: () => ({ maxValueBytes: 1024 * 1024, maxInflightBytes: 4 * 1024 * 1024 }),
      readiness: () => ({ ready: true, reasons: [] }),
      localView: () => undefined,
      collect: () => [],
      hosts: [],
      corsOrigins: [],
      ...options,
    });
  }

  #deleteRange(intent: RangeDeleteIntent): RangeDeleteOutcome {
    this.rangeDeletes.push(intent);
    return this.onRangeDelete(intent);
  }

  #undo(intent: UndoIntent): Failure {
    this.undos.push(intent);
    return { kind: "failed", code: "unavailable", detail: "", attempts: 0 };
  }

  #execute(intent: TxnIntent): TxnOutcome | undefined {
    this.attributions.push(intent.attribution);
    const operation = intent.id === undefined ? plainWriteOf(intent) : undefined;
    if (operation === undefined) {
      this.txns.push(intent);
      return this.onRun(intent);
    }
    const write = { keyspace: intent.keyspace, key: operation.key, operation, timeoutMs: intent.timeoutMs };
    this.writes.push(write);
    const outcome = this.onWrite(write);
    return outcome && txnOutcomeOf(outcome);
  }

  /** Responds to all pending admin requests. */
  respondToAdmin(outcome: AdminOutcome): void {
    for (const done of this.#pendingAdmin.splice(0)) done(outcome);
  }

  /** Responds to the most recent pending read. */
  respondToRead(outcome: ReadOutcome): void {
    this.#pendingRead(outcome);
  }
}

export interface RawResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/** Sends `text` verbatim on a new connection and reads one response. */
export function rawRequest(port: number, text: string | Buffer): Promise<RawResponse> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let wantedBytes = 0;
    const socket = connect({ host: "127.0.0.1", port }, () => socket.write(text));
    const finish = (): void => {
      const bytes = Buffer.concat(chunks);
      wantedBytes = Number(/^Content-Length: (\d+)/im.exec(bytes.toString("latin1", 0, 4_096))?.[1] ?? 0);
      const response = parseResponse(bytes);
      if (response === undefined) return;
      socket.destroy();
      resolve(response);
    };
    socket.on("data", (chunk: Buffer) => {
      chunks.push(chunk);
      // Joining a large body again for every chunk would take seconds.
      if (socket.bytesRead >= wantedBytes) finish();
    });
    socket.on("end", () => reject(new Error(`incomplete response: ${Buffer.concat(chunks).toString()}`)));
    socket.on("error", reject);
  });
}

function parseResponse(bytes: Buffer): RawResponse | undefined {
  const end = bytes.indexOf("\r\n\r\n");
  if (end < 0) return undefined;
  const [line = "", ...lines] = bytes.toString("latin1", 0, end).split("\r\n");
  const headers: Record<string, string> = {};
  for (const header of lines) {
    const colon = header.indexOf(":");
    headers[header.slice(0, colon).toLowerCase()] = header.slice(colon + 1).trim();
  }
  const body = bytes.subarray(end + 4);
  if (body.length < Number(headers["content-length"] ?? 0)) return undefined;
  return { status: Number(line.split(" ")[1]), headers, body: body.toString() };
}

/** How many of the objects survive a full garbage collection. */
export function countAlive(references: readonly WeakRef<object>[]): number {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  return references.filter((reference) => reference.deref() !== undefined).length;
}

/** A router that rejects every request for data, and whose placement stores every audit record. */
function routerWithoutShards(
  options: Omit<ConstructorParameters<typeof Router>[0], "lastSeenMs">,
  clock: Clock,
): Router {
  const barrier = (): string => "the fixture has no shards";
  const router = new Router({ ...options, barrier, lastSeenMs: () => undefined });
  router.admin = (_request, _timeoutMs, done) =>
    void clock.soon(() => done({ kind: "ok", status: 200, body: {} }));
  return router;
}
