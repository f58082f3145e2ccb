import { encode, FieldReader } from "../codec/msgpack.ts";
import type { GroupId } from "../ids.ts";
import { descriptorFields, type Epoch, readDescriptor, type ShardDescriptor } from "../keys/shards.ts";

export const mergeTags = { freeze: 66, merge: 67, seal: 68, thaw: 69 } as const;

/** The state of a shard that is frozen for a merge. It is part of the shard's replicated state. */
export interface Frozen {
  /** The id of the placement operation. */
  readonly operation: number;
  /** The shard that will take over the range. */
  readonly target: GroupId;
  /** The index of the freeze entry. No later entry changes the shard. */
  readonly index: number;
  readonly term: number;
  /** The shard's clock at the freeze. */
  readonly clockMicros: number;
}

/**
 * The log commands of a merge. `freeze` and `thaw` go into the source's log, `merge` and `seal` into the
 * target's. Apply ignores each of them unless its expected epoch still holds (R6).
 */
export type MergeStep =
  /** Freezes the source: later writes have no effect. */
  | {
      readonly kind: "freeze";
      readonly operation: number;
      readonly target: GroupId;
      /** The source's epoch. */
      readonly expected: Epoch;
    }
  /** The target takes over the source's frozen state. */
  | {
      readonly kind: "merge";
      readonly operation: number;
      /** The target's epoch. */
      readonly expected: Epoch;
      /** The source's descriptor after the freeze, including its epoch version. */
      readonly source: ShardDescriptor;
      readonly index: number;
      readonly term: number;
      readonly clockMicros: number;
      /** The merge is void while the target has an open snapshot (R55). */
      readonly keepsSnapshots?: true;
    }
  /** Prevents any later merge that expects the target at `version` or lower. */
  | { readonly kind: "seal"; readonly operation: number; readonly version: number }
  /** Unfreezes the source, and prevents any later freeze that expects `version` or lower. */
  | { readonly kind: "thaw"; readonly operation: number; readonly version: number };

export function encodeMergeStep(step: MergeStep): Uint8Array {
  const head = [mergeTags[step.kind], step.operation];
  switch (step.kind) {
    case "freeze":
      return encode([...head, step.target, step.expected.version, step.expected.confVersion]);
    case "merge": {
      const { expected, source, index, term, clockMicros } = step;
      const at = [index, term, clockMicros];
      const flags = step.keepsSnapshots === true ? [true] : [];
      return encode([
        ...head,
        expected.version,
        expected.confVersion,
        descriptorFields(source),
        ...at,
        ...flags,
      ]);
    }
    default:
      return encode([...head, step.version]);
  }
}

/** @throws ProtocolError */
export function decodeMergeStep(bytes: Uint8Array): MergeStep {
  const f = FieldReader.of(bytes, "merge step");
  switch (f.choice(Object.values(mergeTags))) {
    case mergeTags.freeze:
      return {
        kind: "freeze",
        operation: f.integer(),
        target: f.integer(1),
        expected: { version: f.integer(), confVersion: f.integer() },
      };
    case mergeTags.merge:
      return {
        kind: "merge",
        operation: f.integer(),
        expected: { version: f.integer(), confVersion: f.integer() },
        source: readDescriptor(f.any()),
        index: f.integer(1),
        term: f.integer(1),
        clockMicros: f.integer(),
        ...(f.optional((r) => r.boolean()) === true ? { keepsSnapshots: true } : {}),
      };
    case mergeTags.seal:
      return { kind: "seal", operation: f.integer(), version: f.integer() };
    default:
      return { kind: "thaw", operation: f.integer(), version: f.integer() };
  }
}

/** Records that a shard was merged into `group`, whose epoch version was `version` right after the merge. */
export interface MergedInto {
  readonly group: GroupId;
  readonly version: number;
}

export function frozenFields(f: Frozen): unknown[] {
  return [f.operation, f.target, f.index, f.term, f.clockMicros];
}

/** @throws ProtocolError */
export function readFrozen(value: unknown): Frozen {
  const f = new FieldReader(value, "frozen state");
  return {
    operation: f.integer(),
    target: f.integer(1),
    index: f.integer(1),
    term: f.integer(1),
    clockMicros: f.integer(),
  };
}
