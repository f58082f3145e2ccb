import { compareBytes, noBytes } from "../codec/bytes.ts";
import { FieldReader } from "../codec/msgpack.ts";
import type { GroupId, NodeId, ReplicaId } from "../ids.ts";
import type { SizeLimit } from "../size-limit.ts";
import type { KeyspaceTier } from "../tiers.ts";
import type { Partition } from "./keys.ts";

/**
 * Like TiKV's region epoch: splits and merges increment `version`, and membership changes increment
 * `confVersion`.
 */
export interface Epoch {
  readonly version: number;
  readonly confVersion: number;
}

/** `incoming` and `outgoing` are voters in only one half of a joint configuration. */
export type ReplicaRole = (typeof roles)[number];
const roles = ["voter", "learner", "incoming", "outgoing"] as const;

export interface ReplicaDescriptor {
  readonly replicaId: ReplicaId;
  readonly nodeId: NodeId;
  readonly role: ReplicaRole;
}

/** A shard's key range and replicas. The range is over encoded keys, and an empty `end` is unbounded. */
export interface ShardDescriptor {
  readonly id: GroupId;
  /** Keyspace id; 0 for the placement group. */
  readonly keyspace: number;
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  readonly epoch: Epoch;
  readonly replicas: readonly ReplicaDescriptor[];
}

/**
 * The keyspace that backs the Consul API. While it is a single shard, its revisions form one sequence and any
 * keys can share a transaction, as in Consul. Placement therefore never splits it automatically.
 */
export const consulKeyspace = "consul";

export interface KeyspaceDescriptor {
  readonly id: number;
  readonly name: string;
  readonly partition: Partition;
  /** 0 for `range`. */
  readonly slots: number;
  readonly replicas: number;
  /** True if `replicas` was given explicitly at creation. The `replicas` setting then does not change it. */
  readonly ownReplicas?: true;
  /**
   * Set by the latest recovery without a quorum, µs. Revisions below it may belong to writes that were lost,
   * and a client that holds one may have seen a state that no longer exists (R43).
   */
  readonly recoveredMicros?: number;
  /** Absent means `warm`. */
  readonly tier?: Exclude<KeyspaceTier, "warm">;
  /** Absent if history was never switched on. `keepMs` is 0 while it is off; each change raises `serial`. */
  readonly history?: {
    readonly keepMs: number;
    readonly serial: number;
    /**
     * The keyspace's creation time, if it has kept history from then on and no earlier window was too short
     * for that.
     */
    readonly createdMicros?: number;
  };
  readonly sizeLimit?: SizeLimit;
  /**
   * From this time, in µs since 1970, transactions claim their idempotency keys in the keyspace (R70). It is
   * 0 if they always have, and absent below `gates.claims`.
   */
  readonly claimsSinceMicros?: number;
}

export function keepsHistory({ history }: KeyspaceDescriptor): boolean {
  return history !== undefined && history.keepMs > 0;
}

/** Whether a keyspace's window reaches back to its creation, unless a limit on its size has shortened it. */
export function hasWholeHistory(
  { history, recoveredMicros }: KeyspaceDescriptor,
  nowMicros: number,
): boolean {
  if (history?.createdMicros === undefined || recoveredMicros !== undefined) return false;
  return nowMicros - history.createdMicros < history.keepMs * 1_000;
}

/** Whether a boundary divides a range into two that are not empty. */
export function isInside(
  boundary: Uint8Array,
  { start, end }: Pick<ShardDescriptor, "start" | "end">,
): boolean {
  return compareBytes(boundary, start) > 0 && (end.length === 0 || compareBytes(boundary, end) < 0);
}

export function descriptorFields(d: ShardDescriptor): unknown[] {
  return [
    d.id,
    d.keyspace,
    d.start,
    d.end,
    d.epoch.version,
    d.epoch.confVersion,
    d.replicas.map((r) => [r.replicaId, r.nodeId, r.role]),
  ];
}

/** @throws ProtocolError */
export function readDescriptor(value: unknown): ShardDescriptor {
  const f = new FieldReader(value, "shard descriptor");
  return {
    id: f.integer(),
    keyspace: f.integer(),
    start: f.bytes().slice(),
    end: f.bytes().slice(),
    epoch: { version: f.integer(), confVersion: f.integer() },
    replicas: f.list((element) => {
      const r = new FieldReader(element, "replica descriptor");
      return { replicaId: r.integer(1), nodeId: r.integer(1), role: r.choice(roles) };
    }),
  };
}

export function keyspaceFields(k: KeyspaceDescriptor): unknown[] {
  const { history, sizeLimit } = k;
  const optional = [
    k.recoveredMicros,
    k.tier,
    ...(history === undefined ? [undefined] : [history.keepMs, history.serial]),
    sizeLimit?.maxBytes,
    // All builds must write the same row (R38), in which a limit always has two fields.
    sizeLimit && (sizeLimit.fullBytes ?? null),
    history?.createdMicros,
    k.claimsSinceMicros,
  ];
  const written = optional.slice(0, optional.findLastIndex((field) => field !== undefined) + 1);
  const required = [k.id, k.name, k.partition, k.slots, k.replicas, k.ownReplicas ?? false];
  return [...required, ...written.map((field) => field ?? null)];
}

/** @throws ProtocolError */
export function readKeyspace(value: unknown): KeyspaceDescriptor {
  const f = new FieldReader(value, "keyspace descriptor");
  const keyspace = {
    id: f.integer(1),
    name: f.text(),
    partition: f.choice(["hash", "range"] as const),
    slots: f.integer(),
    replicas: f.integer(1),
  };
  const own = f.optional((r) => r.boolean()) ?? false;
  const recoveredMicros = f.optional((r) => r.integer());
  const tier = f.optional((r) => r.choice(["cold", "auto"] as const));
  const history = f.optional((r) => ({ keepMs: r.integer(), serial: r.integer() }));
  const maxBytes = f.optional((r) => r.integer(1));
  const fullBytes = f.optional((r) => r.integer());
  const created = f.optional((r) => ({ createdMicros: r.integer() }));
  const claims = f.optional((r) => ({ claimsSinceMicros: r.integer() }));
  return {
    ...keyspace,
    ...claims,
    ...(own ? { ownReplicas: true } : {}),
    ...(recoveredMicros === undefined ? {} : { recoveredMicros }),
    ...(tier === undefined ? {} : { tier }),
    ...(history === undefined ? {} : { history: { ...history, ...created } }),
    ...(maxBytes === undefined
      ? {}
      : { sizeLimit: fullBytes === undefined ? { maxBytes } : { maxBytes, fullBytes } }),
  };
}

/** Whether `a` is newer than `b` by range or membership, and so replaces it in caches and reports (R32). */
export function isNewerEpoch(a: Epoch, b: Epoch): boolean {
  return a.version > b.version || (a.version === b.version && a.confVersion > b.confVersion);
}

/** Whether the shards, sorted by start, cover a whole keyspace without gaps or overlaps. */
export function tiles(sorted: readonly ShardDescriptor[]): boolean {
  let expected: Uint8Array = noBytes;
  for (const [i, shard] of sorted.entries()) {
    if (compareBytes(shard.start, expected) !== 0) return false;
    if (shard.end.length === 0) return i === sorted.length - 1;
    expected = shard.end;
  }
  return false;
}
