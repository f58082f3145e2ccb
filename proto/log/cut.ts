import { encode, FieldReader, ProtocolError } from "../codec/msgpack.ts";

/**
 * The log commands of snapshots over several shards. A *cut* is one shard's share of such a snapshot: the
 * shard's state at one reading of its clock.
 * @module
 */
export const cutTag = 90;
/** The longest time that a snapshot stays open without a renewal. */
export const snapshotTtlMsMax = 3_600_000;
/** The length of a cut's name, which is lower-case hex. */
export const cutNameLength = 32;

/** Whose places a cut takes. */
export interface CutOwnership {
  /** Identifies the token, if the cut takes one of its places for backups. */
  readonly backupOf?: string | undefined;
  /** Identifies the principal. A cut without one cannot take a place of the reserve (R86). */
  readonly owner?: string | undefined;
}

/** What a shard stores about a cut for its leader and for administrators. It has no effect at apply. */
export interface CutLabel extends CutOwnership {
  /** The cluster that opened the cut. A recovery changes the cluster's id. */
  readonly cluster: string;
  /** The snapshot's id; empty if it is too long to store. */
  readonly id: string;
}

/** A cut, and how long it stays open from now. */
export interface CutTtl {
  readonly name: string;
  readonly ttlMs: number;
  /** Only in a release. */
  readonly label?: CutLabel | undefined;
}

/** The settings that apply to a new cut. They pass through the log, so that every replica uses the same. */
export interface CutLimits {
  readonly openMax: number;
  readonly keepBytes: number;
}

export type CutCommand =
  /** Starts to watch for changes. */
  | { readonly kind: "hold" }
  /** Opens the cuts, provided that nothing has changed since the hold at `heldMicros` (R54). */
  | ({ readonly kind: "release"; readonly heldMicros: number; readonly cuts: readonly CutTtl[] } & CutLimits)
  | ({ readonly kind: "renew" } & CutTtl)
  /**
   * Closes the named cuts, which may be none, and the expired ones. It also deletes a slice of unneeded undo
   * rows.
   */
  | { readonly kind: "close"; readonly names: readonly string[] };

export function encodeCutCommand(command: CutCommand): Uint8Array {
  const head = [cutTag, command.kind];
  switch (command.kind) {
    case "release": {
      const { heldMicros, cuts, openMax, keepBytes } = command;
      return encode([...head, heldMicros, cuts.map(cutTtlFields), openMax, keepBytes]);
    }
    case "renew":
      return encode([...head, cutTtlFields(command)]);
    case "close":
      return encode([...head, command.names]);
    default:
      return encode(head);
  }
}

/** @throws ProtocolError */
export function decodeCutCommand(bytes: Uint8Array): CutCommand {
  const f = FieldReader.of(bytes, "cut command");
  f.choice([cutTag]);
  const kind = f.choice(["hold", "release", "renew", "close"] as const);
  switch (kind) {
    case "release": {
      const heldMicros = f.integer();
      const cuts = f.list(readCutTtl);
      return { kind, heldMicros, cuts, openMax: f.integer(1), keepBytes: f.integer(1) };
    }
    case "renew":
      return { kind, ...readCutTtl(f.any()) };
    case "close":
      return { kind, names: f.list(readCutName) };
    default:
      return { kind };
  }
}

export function cutTtlFields({ name, ttlMs, label }: CutTtl): unknown[] {
  return [name, ttlMs, ...cutLabelFields(label)];
}

/** The trailing fields of a cut, which are none without a label. */
export function cutLabelFields(label: CutLabel | undefined): unknown[] {
  return label === undefined ? [] : [label.cluster, label.id, ...cutOwnershipFields(label)];
}

/** The trailing fields of a label. */
function cutOwnershipFields({ backupOf, owner }: CutOwnership): unknown[] {
  if (owner !== undefined) return [backupOf ?? null, owner];
  return backupOf === undefined ? [] : [backupOf];
}

/** @throws ProtocolError */
function readCutOwnership(f: FieldReader): CutOwnership {
  return { backupOf: f.optional((r) => r.text()), owner: f.optional((r) => r.text()) };
}

/** @throws ProtocolError */
export function readCutLabel(f: FieldReader): { readonly label?: CutLabel } {
  const cluster = f.optional((r) => r.text());
  if (cluster === undefined) return {};
  return { label: { cluster, id: f.text(), ...readCutOwnership(f) } };
}

/** @throws ProtocolError */
export function readCutTtl(value: unknown): CutTtl {
  const f = new FieldReader(value, "cut");
  const name = readCutName(f.any());
  const ttlMs = f.integer(1);
  if (ttlMs > snapshotTtlMsMax) throw new ProtocolError("cut: the TTL is too long");
  return { name, ttlMs, ...readCutLabel(f) };
}

/** @throws ProtocolError */
export function readCutName(value: unknown): string {
  if (typeof value === "string" && value.length === cutNameLength) return value;
  throw new ProtocolError("cut: invalid name");
}
