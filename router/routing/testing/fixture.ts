import {
  type Address,
  appendFoundRow,
  appendReadRejection,
  appendScanPage,
  appendWriteResponse,
  ByteWriter,
  decodeCommand,
  decodeScanRequest,
  encodeValueRow,
  type GroupId,
  type KeyspaceDescriptor,
  type KvCommand,
  kvMethods,
  type NodeId,
  type RawPage,
  type ReadRejection,
  type ReadRequest,
  type ReadResult,
  type Route,
  type RouteTable,
  readReadRequest,
  requestedShard,
  requestHeaderBytes,
  routesMethod,
  routeTableCodec,
  type ScanRequest,
  type ShardDescriptor,
  slotBoundary,
  type WriteResult,
} from "#proto";
import { invariant, seededRandom, silentLogger, VirtualClock } from "#runtime";
import type { Request, Rpc, RpcHandler, RpcResult } from "#transport";
import { RouteCache } from "../core/routes/route-cache.ts";
import { Router, type RouterOptions } from "../router.ts";

/** A request that waits for the test to respond. */
export interface SentCall {
  readonly to: Address;
  readonly node: NodeId;
  readonly method: number;
  readonly body: Uint8Array;
  readonly atMs: number;
  answered: boolean;
  fail(reason: "timeout" | "unreachable" | "too_busy" | "disconnected", sent: boolean): void;
  reply(body: Uint8Array): void;
}

/** A fake `Rpc` that delivers nothing. The test supplies the responses. */
class ScriptedRpc implements Pick<Rpc, "call" | "serve" | "send" | "forget"> {
  readonly sent: SentCall[] = [];
  readonly served: Map<number, RpcHandler> = new Map();
  /** When each node last responded. */
  readonly lastSeenAtMs: Map<NodeId, number> = new Map();
  /** Called for each request as it is sent. */
  onCall: (call: SentCall) => void = () => {};
  readonly #clock: VirtualClock;
  readonly #forgotten = new Set<Request>();
  readonly #writer = new ByteWriter();

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  call(
    to: Address,
    method: number,
    body: Uint8Array,
    timeoutMs: number,
    done: (result: RpcResult) => void,
  ): void {
    const call = this.#record(to, method, body, done);
    this.#clock.after(timeoutMs, () => call.fail("timeout", true));
    this.onCall(call);
  }

  send(to: Address, method: number, request: Request): void {
    request.write(this.#writer);
    const call = this.#record(to, method, this.#writer.take(), (result) => {
      if (this.#forgotten.has(request)) return;
      if (result.ok) request.onResponse(result.body, 0, result.body.length);
      else request.onFailure(result.reason, result.sent);
    });
    this.onCall(call);
  }

  forget(request: Request): void {
    this.#forgotten.add(request);
  }

  #record(to: Address, method: number, body: Uint8Array, done: (result: RpcResult) => void): SentCall {
    const answer = (result: RpcResult): void => {
      if (call.answered) return;
      call.answered = true;
      if (result.ok) this.lastSeenAtMs.set(call.node, this.#clock.nowMs());
      done(result);
    };
    const call: SentCall = {
      to,
      node: Number(to),
      method,
      body,
      atMs: this.#clock.nowMs(),
      answered: false,
      fail: (reason, sent) => answer({ ok: false, reason, sent }),
      reply: (bytes) => answer({ ok: true, body: bytes }),
    };
    this.sent.push(call);
    return call;
  }

  serve(method: number, handler: RpcHandler): void {
    this.served.set(method, handler);
  }

  of(method: number): SentCall[] {
    return this.sent.filter((call) => call.method === method);
  }
}

export const keyspace: KeyspaceDescriptor = {
  id: 1,
  name: "default",
  partition: "hash",
  slots: 256,
  replicas: 3,
};

export function shard(
  id: number,
  fromSlot: number,
  toSlot: number,
  more: Partial<ShardDescriptor> = {},
): ShardDescriptor {
  return {
    id,
    keyspace: 1,
    start: fromSlot === 0 ? new Uint8Array(0) : slotBoundary(fromSlot),
    end: toSlot === 256 ? new Uint8Array(0) : slotBoundary(toSlot),
    epoch: { version: 1, confVersion: 1 },
    replicas: [1, 2, 3].map((node) => ({ replicaId: node, nodeId: node, role: "voter" })),
    ...more,
  };
}

export function table(
  sequence: number,
  routes: readonly Route[],
  more: Partial<RouteTable> = {},
): RouteTable {
  return {
    clusterId: "c".repeat(32),
    version: { term: 1, sequence },
    placementMembers: [1, 2, 3],
    placementLeader: 1,
    nodes: [1, 2, 3].map((id) => ({ id, name: `n${id}`, http: `127.0.0.1:${7400 + id}` })),
    keyspaces: [keyspace],
    routes,
    ...more,
  };
}

/** A router on a virtual clock. By default it knows one shard (7) on nodes 1, 2 and 3, led by 2. */
export class Fixture {
  readonly clock: VirtualClock = new VirtualClock();
  readonly rpc: ScriptedRpc;
  readonly cache: RouteCache;
  readonly router: Router;

  constructor(
    routes: readonly Route[] = [{ shard: shard(7, 0, 256), leader: 2 }],
    options: Partial<RouterOptions> = {},
  ) {
    const { clock } = this;
    const random = seededRandom(1);
    this.rpc = new ScriptedRpc(clock);
    const common = { clock, random, logger: silentLogger, rpc: this.rpc };
    this.cache = new RouteCache({ ...common, seeds: () => [], self: "x1" });
    if (routes.length > 0) this.cache.applyTable(table(1, routes));
    const lastSeenMs = (node: NodeId): number | undefined => this.rpc.lastSeenAtMs.get(node);
    this.router = new Router({ ...common, cache: this.cache, lastSeenMs, ...options });
  }

  get writes(): SentCall[] {
    return this.rpc.of(kvMethods.write);
  }

  get reads(): SentCall[] {
    return this.rpc.of(kvMethods.read);
  }

  get scans(): SentCall[] {
    return this.rpc.of(kvMethods.scan);
  }
}

export function scanOf(call: SentCall): ScanRequest {
  return decodeScanRequest(call.body);
}

export function commandOf(call: SentCall): KvCommand {
  return decodeCommand(call.body.subarray(requestHeaderBytes));
}

export function shardOf(call: SentCall): GroupId {
  return requestedShard(call.body, 0);
}

export function readOf(call: SentCall): ReadRequest {
  return readReadRequest(call.body, 0, call.body.length);
}

export function respondToWrite(call: SentCall | undefined, result: WriteResult, clockMicros = 0): void {
  invariant(call !== undefined, "the request was sent");
  const answer = new ByteWriter();
  appendWriteResponse(answer, { clockMicros, result });
  call.reply(new Uint8Array(answer.take()));
}

export function respondToRead(call: SentCall | undefined, result: ReadResult, clockMicros = 0): void {
  invariant(call !== undefined, "the request was sent");
  const answer = new ByteWriter();
  if (result.kind === "found" || result.kind === "absent") {
    const row = result.kind === "found" ? encodeValueRow(result.stored) : undefined;
    appendFoundRow(answer, { clockMicros, stalenessMs: result.stalenessMs, row });
  } else appendReadRejection(answer, { clockMicros, result });
  call.reply(new Uint8Array(answer.take()));
}

/** @param page - `rows` alternates encoded keys and value rows */
export function respondToScan(
  call: SentCall | undefined,
  page: Partial<RawPage> | { readonly refusal: ReadRejection },
): void {
  invariant(call !== undefined, "the request was sent");
  const answer = new ByteWriter();
  if ("refusal" in page) appendReadRejection(answer, { clockMicros: 0, result: page.refusal });
  else {
    const empty = { clockMicros: 0, stalenessMs: undefined, rows: [], rest: undefined, upTo: undefined };
    appendScanPage(answer, { ...empty, ...page });
  }
  call.reply(new Uint8Array(answer.take()));
}

/** Responds to future route fetches with the table that `current` returns. */
export function serveRoutes(rpc: ScriptedRpc, current: (from: NodeId) => RouteTable | undefined): void {
  rpc.onCall = (call) => {
    if (call.method !== routesMethod) return;
    const found = current(call.node);
    if (found === undefined) call.fail("unreachable", false);
    else call.reply(routeTableCodec.encode(found));
  };
}
