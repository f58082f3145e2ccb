import {
  appendReadRejection,
  appendScanPage,
  ByteWriter,
  type Change,
  type ChangesRequest,
  type ChangesResult,
  type CommitId,
  changesMethod,
  changesRequestCodec,
  compareBytes,
  containsRange,
  decodeScanRequest,
  encodeChangesResult,
  encodeKey,
  encodeValueRow,
  type GroupId,
  inRange,
  type KeyspaceDescriptor,
  kvMethods,
  matchesFilter,
  noBytes,
  type Position,
  type RouteTable,
  routesMethod,
  routeTableCodec,
  type ShardDescriptor,
} from "#proto";
import { type Random, silentLogger } from "#runtime";
import { commonRange, hullOf } from "../core/routes/key-ranges.ts";
import { RouteCache } from "../core/routes/route-cache.ts";
import type { KeyRange } from "../core/routes/route-map.ts";
import type { WatchEvent } from "../data/watch/base-watch.ts";
import type { WatchIntent } from "../data/watch/watches.ts";
import { Router, type RouterOptions } from "../router.ts";
import { Fixture, type SentCall, table } from "./fixture.ts";

/** A model of one shard's history, never compacted, that follows the contract of `ChangesRequest`. */
class ModelShard {
  descriptor: ShardDescriptor;
  clock: number;
  /** Each with the resolved time just before it. */
  readonly changes: (Change & { readonly resolvedMicros: number })[] = [];
  /** The keys that prepared parts lock, each with the clock at its prepare. */
  readonly locks: Map<string, number> = new Map();
  /** Polls get no response. */
  isDown = false;
  /** The ranges that it has owned, each with its first revision. */
  readonly spans: (KeyRange & { readonly from: number })[];
  readonly origin: { readonly group: GroupId; readonly at: number } | undefined;
  /** Shards that were merged into this one. */
  readonly joined: { readonly source: ModelShard; readonly last: number; readonly at: number }[] = [];
  /** Frozen for a merge: polls return at once, with the shard's final revision. */
  isFrozen = false;

  constructor(descriptor: ShardDescriptor, clock: number, origin?: ModelShard["origin"]) {
    this.descriptor = descriptor;
    this.clock = clock;
    this.origin = origin;
    this.spans = [{ from: clock, start: descriptor.start, end: descriptor.end }];
  }

  get resolvedMicros(): number {
    return Math.min(this.clock, ...this.locks.values());
  }
}

/** A router in front of model shards that implement the contract of `ChangesRequest` and nothing more. */
export class WatchFixture extends Fixture {
  readonly shards: Map<GroupId, ModelShard> = new Map();
  readonly keyspace: KeyspaceDescriptor;
  readonly #random: Random;
  readonly #waiting = new Map<GroupId, Set<() => boolean>>();
  /** The route tables published so far, oldest first. */
  readonly #tables: RouteTable[] = [];
  #front: Router = this.router;
  #sequence = 1;
  /** Every change, across all shards. */
  readonly changes: Change[] = [];
  /** The number of no-op entries requested. */
  floors = 0;
  /** How far the clocks of all leaders are behind the router's. */
  lagMicros = 0;
  #lastId: GroupId;
  readonly #options: Partial<RouterOptions>;

  /** @param boundaries - the shard boundaries, as keys of a range keyspace */
  constructor(random: Random, boundaries: readonly string[] = [], options: Partial<RouterOptions> = {}) {
    super([], options);
    this.#options = options;
    this.#random = random;
    this.keyspace = { id: 1, name: "default", partition: "range", slots: 0, replicas: 1 };
    const bounds = [noBytes, ...boundaries.map((key) => Buffer.from(key)), noBytes];
    for (let i = 0; i + 1 < bounds.length; i++) {
      const [start = noBytes, end = noBytes] = bounds.slice(i, i + 2);
      this.shards.set(i + 1, new ModelShard(this.#describe(i + 1, start, end, 1), this.clock.wallMicros()));
    }
    this.#lastId = this.shards.size;
    this.rpc.onCall = (call) => {
      // Random latencies reorder the responses.
      if (call.method === changesMethod) this.clock.after(1 + random.below(5), () => this.#answer(call));
      if (call.method === kvMethods.scan) this.clock.after(1 + random.below(5), () => this.#scan(call));
      if (call.method === routesMethod)
        this.clock.after(1, () => call.reply(routeTableCodec.encode(this.#table())));
    };
    this.cache.applyTable(this.#table());
  }

  /** The router that clients use now. */
  get front(): Router {
    return this.#front;
  }

  /** Switches clients to a new router that has missed the last `news` route changes. */
  switchRouter(news: number): void {
    const { clock, rpc } = this;
    const common = { clock, rpc, random: this.#random, logger: silentLogger };
    const cache = new RouteCache({ ...common, seeds: () => [], self: "x2" });
    const known = this.#tables.at(-1 - news) ?? this.#tables[0];
    if (known !== undefined) cache.applyTable(known);
    this.#front = new Router({ ...common, cache, lastSeenMs: () => undefined, ...this.#options });
  }

  /** Writes a key, unless a part locks it. */
  put(key: string, kind: Change["kind"] = "put"): void {
    if (!this.shardOf(key).locks.has(key)) this.#write(key, kind);
  }

  /**
   * Starts a two-phase commit that puts distinct keys, unless one is locked.
   * @returns a function that writes the next key, and returns whether it was the last
   */
  transact(keys: readonly string[]): () => boolean {
    if (keys.some((key) => this.shardOf(key).locks.has(key))) return () => true;
    const votes = keys.map((key) => {
      const shard = this.shardOf(key);
      shard.locks.set(key, this.#stamp(shard));
      this.#wake(shard.descriptor.id);
      return shard.clock;
    });
    const left = [...keys];
    let commit: CommitId | undefined;
    return () => {
      const key = left.shift() ?? "";
      const shard = this.shardOf(key);
      commit ??= { timeMicros: Math.max(shard.clock, ...votes) + 1, id: this.#random.hex(4) };
      shard.clock = Math.max(shard.clock, commit.timeMicros - 1);
      shard.locks.delete(key);
      this.#write(key, "put", commit);
      return left.length === 0;
    };
  }

  shardOf(key: string): ModelShard {
    const shard = [...this.shards.values()].find(({ descriptor: { start, end } }) =>
      inRange(Buffer.from(key), start, end),
    );
    if (shard === undefined) throw new Error("shards tile the keyspace");
    return shard;
  }

  #write(key: string, kind: Change["kind"], spanning?: CommitId): void {
    const encoded = encodeKey(Buffer.from(key), this.keyspace.partition, this.keyspace.slots);
    const shard = this.shardOf(key);
    const revision = this.#stamp(shard);
    const commit = spanning ?? { timeMicros: revision, id: `${shard.descriptor.id}-0` };
    const value = kind === "put" ? { value: Buffer.from(String(revision)) } : {};
    const change = { kind, key: encoded, revision, commit, ...value };
    shard.changes.push({ ...change, resolvedMicros: Math.min(shard.resolvedMicros, commit.timeMicros - 1) });
    this.changes.push(change);
    this.#wake(shard.descriptor.id);
  }

  /** @param reported - whether the router learns of the split at once, rather than from a shard's response */
  split(at: string, reported: boolean): void {
    const key = Buffer.from(at);
    const parent = this.shardOf(at);
    if (parent.locks.size > 0 || compareBytes(parent.descriptor.start, key) === 0) return;
    const { id, start, end, epoch } = parent.descriptor;
    const clock = this.#stamp(parent);
    const version = epoch.version + 1;
    const child = this.#describe(++this.#lastId, key, end, version);
    this.shards.set(child.id, new ModelShard(child, clock, { group: id, at: clock }));
    parent.descriptor = this.#describe(id, start, key, version);
    parent.spans.push({ from: clock, start, end: key });
    const table = this.#table();
    if (reported) this.cache.applyTable(table);
    this.#wake(id);
  }

  /** Freezes a shard in preparation for a merge. */
  freeze(id: GroupId): void {
    const shard = this.#shard(id);
    this.#stamp(shard);
    shard.isFrozen = true;
    this.#wake(id);
  }

  /** Merges the frozen `source` into its neighbour `target`. */
  merge(source: GroupId, target: GroupId): void {
    const ended = this.#shard(source);
    const shard = this.#shard(target);
    const { start, end } = hullOf(shard.descriptor, ended.descriptor);
    const version = Math.max(shard.descriptor.epoch.version, ended.descriptor.epoch.version) + 1;
    const at = Math.max(this.#stamp(shard), ended.clock);
    shard.joined.push({ source: ended, last: ended.clock, at });
    shard.spans.push({ from: at, start, end });
    shard.descriptor = this.#describe(target, start, end, version);
    shard.clock = at;
    ended.clock = at;
    this.shards.delete(source);
    this.#wake(source);
    this.#wake(target);
  }

  /**
   * Merges the shard of `key` with its left neighbour, if it has one.
   * @param reported - as for `split`
   */
  mergeAt(key: string, intoLeft: boolean, reported: boolean): void {
    const all = [...this.shards.values()].map(({ descriptor }) => descriptor);
    const right = all.find(({ start, end }) => inRange(Buffer.from(key), start, end));
    const left = all.find(({ end }) => end.length > 0 && right && compareBytes(end, right.start) === 0);
    if (left === undefined || right === undefined) return;
    const [source, target] = intoLeft ? [right.id, left.id] : [left.id, right.id];
    if (this.#shard(source).locks.size > 0) return;
    this.freeze(source);
    this.merge(source, target);
    const table = this.#table();
    if (reported) this.cache.applyTable(table);
  }

  /** Gives the router the latest route table. */
  tell(): void {
    this.cache.applyTable(this.#table());
  }

  #shard(id: GroupId): ModelShard {
    const shard = this.shards.get(id);
    if (shard === undefined) throw new Error(`there is no shard ${id}`);
    return shard;
  }

  #describe(id: GroupId, start: Uint8Array, end: Uint8Array, version: number): ShardDescriptor {
    const replicas = [1, 2, 3].map((node) => ({ replicaId: node, nodeId: node, role: "voter" as const }));
    return { id, keyspace: 1, start, end, epoch: { version, confVersion: 1 }, replicas };
  }

  #table(): ReturnType<typeof table> {
    this.#sequence += 1;
    const routes = [...this.shards.values()].map(({ descriptor: shard }) => ({ shard, leader: 2 }));
    const current = table(this.#sequence, routes, { keyspaces: [this.keyspace] });
    this.#tables.push(current);
    return current;
  }

  /** Simulates clock skew between leaders. */
  #stamp(shard: ModelShard): number {
    const skew = 1_000 * (shard.descriptor.id % 3) - this.lagMicros;
    shard.clock = Math.max(this.clock.wallMicros() + skew, shard.clock + 1);
    return shard.clock;
  }

  #waitingFor(shard: GroupId): Set<() => boolean> {
    const waiting = this.#waiting.get(shard) ?? new Set();
    this.#waiting.set(shard, waiting);
    return waiting;
  }

  #wake(shard: GroupId): void {
    const waiting = this.#waitingFor(shard);
    for (const advance of [...waiting]) if (advance()) waiting.delete(advance);
  }

  /** Serves a scan, a few rows at a time. */
  #scan(call: SentCall): void {
    const { shard: id, version, start, end } = decodeScanRequest(call.body);
    const shard = this.shards.get(id);
    const { descriptor, clock: clockMicros } = shard ?? { descriptor: undefined, clock: 0 };
    const to = new ByteWriter();
    if (
      descriptor === undefined ||
      version !== descriptor.epoch.version ||
      !inRange(start, descriptor.start, descriptor.end)
    ) {
      const all = [...this.shards.values()].map((other) => other.descriptor);
      const current = all.filter((other) => other.id === id || inRange(start, other.start, other.end));
      appendReadRejection(to, { clockMicros, result: { kind: "epoch_mismatch", current } });
      call.reply(to.take());
      return;
    }
    const isCut = descriptor.end.length > 0 && (end.length === 0 || compareBytes(descriptor.end, end) < 0);
    const latest = new Map(this.changes.map((change) => [String(Buffer.from(change.key)), change]));
    const found = [...latest.values()]
      .filter(({ key, kind }) => kind === "put" && inRange(key, start, isCut ? descriptor.end : end))
      .sort((a, b) => compareBytes(a.key, b.key));
    const count = 1 + this.#random.below(3);
    const rows = found.slice(0, count).flatMap(({ key, revision, value = noBytes }) => {
      return [key, encodeValueRow({ revision, contentType: "text/plain", value })];
    });
    const rest = found[count]?.key;
    const upTo = isCut ? descriptor.end : undefined;
    appendScanPage(to, { clockMicros, stalenessMs: undefined, rows, rest, upTo });
    call.reply(to.take());
  }

  #answer(call: SentCall): void {
    const request = changesRequestCodec.decode(call.body);
    const host = this.shards.get(request.shard);
    if (host?.isDown) return;
    if (host !== undefined && (request.floor || host.clock < (request.floorMicros ?? 0))) {
      this.floors += 1;
      host.clock = Math.max(this.#stamp(host), request.floorMicros ?? 0);
      this.#wake(request.shard);
    }
    const advance = (): boolean => {
      const result = this.#resultOf(request);
      const isEmpty =
        result.kind === "changes" &&
        result.changes.length === 0 &&
        (result.resolvedMicros ?? 0) <= (request.resolvedMicros ?? 0);
      const isEnd = this.shards.get(request.shard)?.isFrozen || request.until === 0;
      if (isEmpty && !isEnd && request.after !== undefined && this.clock.nowMs() < endMs) return false;
      if (!call.answered) call.reply(encodeChangesResult(result));
      return true;
    };
    const endMs = this.clock.nowMs() + request.waitMs;
    if (advance()) return;
    const waiting = this.#waitingFor(request.shard);
    waiting.add(advance);
    this.clock.after(request.waitMs, () => waiting.delete(advance) && advance());
  }

  /** Names the shards that now own the keys of a merged shard. */
  #holder(request: ChangesRequest): ChangesResult {
    const current = [...this.shards.values()].filter(({ descriptor }) => containsRange(descriptor, request));
    return { kind: "epoch_mismatch", current: current.map(({ descriptor }) => descriptor) };
  }

  #resultOf(request: ChangesRequest): ChangesResult {
    const host = this.shards.get(request.shard);
    if (host === undefined) return this.#holder(request);
    const { descriptor } = host;
    const { version } = descriptor.epoch;
    const shard = logOf(host, request.log);
    if (shard === undefined)
      return request.version === version
        ? { kind: "no_log", version }
        : { kind: "epoch_mismatch", current: [descriptor] };
    if (request.until === 0) return { kind: "changes", changes: [], upTo: 0, more: false };
    const { origin, clock } = shard;
    const news = request.version === version || shard !== host ? {} : { shard: descriptor };
    const merge = shard.joined.findLast(
      ({ source, at }) =>
        at > (request.after?.revision ?? clock) &&
        at <= (request.until ?? clock) &&
        commonRange(source.descriptor, request),
    );
    if (merge !== undefined) {
      const { id: group, start, end } = merge.source.descriptor;
      return { kind: "merged", group, at: merge.at, start, end };
    }
    const after = request.after === undefined ? clock : placeOf(request.after, shard);
    if (origin !== undefined && after < origin.at) return { kind: "before", ...origin };
    // A shard still serves the earlier history of a range that it has split off.
    const held = shard.spans.findLast(({ from }) => from <= after);
    if (held === undefined || !containsRange(held, request)) {
      if (containsRange(descriptor, request)) return { kind: "compacted", since: clock };
      return { kind: "epoch_mismatch", current: [descriptor] };
    }
    const given = shard.spans.find((span) => span.from > after && !containsRange(span, request))?.from;
    const until = Math.min(request.until ?? clock, given ?? clock, clock);
    const found = shard.changes.filter(
      ({ key, revision }) =>
        revision > after &&
        revision <= until &&
        inRange(key, request.start, request.end) &&
        (request.filter === undefined || matchesFilter(request.filter, key)),
    );
    const count = 1 + this.#random.below(3);
    const changes = found.slice(0, count);
    const more = found.length > count;
    const upTo = more ? (changes.at(-1)?.revision ?? 0) : Math.max(until, after);
    const next = shard.changes.find(({ revision }) => revision > upTo);
    const resolvedMicros = Math.min(upTo, (next ?? shard).resolvedMicros);
    const times = request.resolvedMicros === undefined ? {} : { resolvedMicros };
    return { kind: "changes", changes, upTo, more, ...times, ...news };
  }
}

/** The shard itself, or the one with that id among those that it absorbed. */
function logOf(shard: ModelShard, id: GroupId | undefined): ModelShard | undefined {
  if (shard.descriptor.id === id) return shard;
  return shard.joined.map(({ source }) => logOf(source, id)).find((log) => log !== undefined);
}

function placeOf({ revision, of }: Position, { descriptor, joined, origin }: ModelShard): number {
  const ended = joined.find(({ source }) => source.descriptor.id === of);
  if (ended !== undefined) return revision >= ended.last ? ended.at : 0;
  return of === undefined || of === descriptor.id || origin?.group !== of
    ? revision
    : Math.min(revision, origin.at);
}

export interface Received {
  readonly event: WatchEvent;
  readonly token: string;
}

/** A watch client that records its events. */
export class TestWatcher {
  readonly received: Received[] = [];
  ended: string | undefined;
  /** The number of events that it accepts before it applies backpressure. */
  room: number = Number.POSITIVE_INFINITY;
  #watch: { resume(): void; close(): void } | undefined;

  constructor(
    fixture: WatchFixture,
    ranges: readonly KeyRange[],
    from?: string,
    initial = false,
    more: Partial<WatchIntent> = {},
  ) {
    fixture.front.watch(
      {
        keyspace: "default",
        ranges,
        values: true,
        initial,
        timeoutMs: 5_000,
        ...(from === undefined ? {} : { from }),
        ...more,
      },
      {
        started: (watch) => {
          this.#watch = watch;
        },
        event: (event, token) => {
          this.received.push({ event, token });
          this.room -= 1;
          return this.room > 0;
        },
        ended: (code) => {
          this.ended = code;
        },
      },
    );
  }

  get changes(): Change[] {
    return this.received.flatMap(({ event }) => (event.kind === "change" ? [event.change] : []));
  }

  resume(room: number): void {
    this.room = room;
    this.#watch?.resume();
  }

  close(): void {
    this.#watch?.close();
  }
}

export const everything: readonly KeyRange[] = [{ start: noBytes, end: noBytes }];
