import { encode, FieldReader, ProtocolError } from "../codec/msgpack.ts";
import type { GroupId, ReplicaId } from "../ids.ts";
import type { Partition } from "../keys/keys.ts";
import type { Epoch } from "../keys/shards.ts";

export const splitTag = 65;

/**
 * The log of every new group starts after this fixed index and term, as in TiKV (R5). An uninitialized
 * replica therefore cannot appear caught up.
 */
export const firstLogIndex = 10;
export const firstLogTerm = 5;

/** A shard that a split creates. Placement assigns its ids and never reuses them. */
export interface SplitChild {
  readonly id: GroupId;
  /** Maps each replica of the parent, including learners, to the child's replica on the same node. */
  readonly replicas: readonly { readonly parent: ReplicaId; readonly child: ReplicaId }[];
}

/** The split command in the parent's log. The parent keeps the keys before the first boundary. */
export interface SplitCommand {
  /** Apply ignores the split unless both parts of the parent's epoch still match (R6). */
  readonly expected: Epoch;
  /** In a `hash` keyspace, boundaries must lie between slots. */
  readonly partition: Partition;
  /** The start of each child: ascending encoded keys inside the parent's range. */
  readonly boundaries: readonly Uint8Array[];
  /** One per boundary, in key order. */
  readonly children: readonly SplitChild[];
}

export function encodeSplit({ expected, partition, boundaries, children }: SplitCommand): Uint8Array {
  const childFields = children.map(({ id, replicas }) => [id, replicas.map((r) => [r.parent, r.child])]);
  return encode([splitTag, expected.version, expected.confVersion, partition, boundaries, childFields]);
}

/** @throws ProtocolError */
export function decodeSplit(bytes: Uint8Array): SplitCommand {
  const f = FieldReader.of(bytes, "split");
  f.choice([splitTag]);
  const split: SplitCommand = {
    expected: { version: f.integer(), confVersion: f.integer() },
    partition: f.choice(["hash", "range"] as const),
    boundaries: f.list((key) => new FieldReader([key], "split boundary").bytes().slice()),
    children: f.list(readChild),
  };
  if (split.boundaries.length !== split.children.length || split.children.length === 0)
    throw new ProtocolError("split: expected one boundary per child");
  return split;
}

function readChild(value: unknown): SplitChild {
  const f = new FieldReader(value, "split child");
  const id = f.integer(1);
  const replicas = f.list((pair) => {
    const r = new FieldReader(pair, "split replica");
    return { parent: r.integer(1), child: r.integer(1) };
  });
  return { id, replicas };
}
