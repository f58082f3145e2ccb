import { readClusterVersion } from "../cluster-version.ts";
import { ProtocolError } from "../codec/msgpack.ts";
import { type Field, scalar, type TypeOf } from "../codec/schema.ts";
import { type DiskCondition, diskConditions } from "../disk-condition.ts";
import {
  descriptorFields,
  type KeyspaceDescriptor,
  keyspaceFields,
  readDescriptor,
  readKeyspace,
  type ShardDescriptor,
} from "../keys/shards.ts";
import { type Frozen, frozenFields, readFrozen } from "../log/merge.ts";
import { type Settings, storedSettings } from "../settings.ts";

/**
 * Types that placement's messages, commands and rows share.
 * @module
 */

type Labels = Readonly<Record<string, string>>;

/** Types with validation or defaults of their own, and types whose codecs other modules also use. */
type CustomFields = {
  readonly ShardDescriptor: Field<ShardDescriptor>;
  readonly KeyspaceDescriptor: Field<KeyspaceDescriptor>;
  readonly Frozen: Field<Frozen>;
  readonly Ailment: Field<DiskCondition>;
  /** Unknown settings are dropped, and missing settings get their defaults. */
  readonly Settings: Field<Settings>;
  readonly Labels: Field<Labels>;
  /** Labels in the log or in a row. They were validated before they were proposed. */
  readonly StoredLabels: Field<Labels>;
  /** A cluster version. Defaults to 1, because the first builds did not write the field. */
  readonly ClusterVersion: Field<number>;
  /** The number of shards that a split produces, at least 2. */
  readonly SplitWays: Field<number>;
  readonly BooleanOrFalse: Field<boolean>;
  readonly StringOrEmpty: Field<string>;
};

const custom: CustomFields = {
  ShardDescriptor: { write: descriptorFields, read: (r) => readDescriptor(r.any()) },
  KeyspaceDescriptor: { write: keyspaceFields, read: (r) => readKeyspace(r.any()) },
  Frozen: { write: frozenFields, read: (r) => readFrozen(r.any()) },
  Ailment: scalar((r) => r.choice(diskConditions)),
  Settings: scalar((r) => storedSettings(r.record())),
  Labels: scalar((r) => validateLabels(r.record())),
  StoredLabels: scalar((r) => r.record() as Labels),
  ClusterVersion: scalar(readClusterVersion),
  SplitWays: scalar((r) => r.integer(2)),
  BooleanOrFalse: scalar((r) => r.optional(() => r.boolean()) ?? false),
  StringOrEmpty: scalar((r) => r.optional(() => r.text()) ?? ""),
};

function validateLabels(record: Readonly<Record<string, unknown>>): Labels {
  for (const [name, value] of Object.entries(record)) {
    if (typeof value !== "string") throw new ProtocolError(`label ${name}: not a string`);
  }
  return record as Labels;
}

const records = {
  Membership: ["active", "draining", "decommissioning", "decommissioned"],
  Partition: ["hash", "range"],
  SplitBy: ["size", "load"],
  MemberChangeKind: ["voter", "learner", "remove"],
  Epoch: { version: "uint", confVersion: "uint" },
  RouteVersion: { term: "uint", sequence: "uint" },
  MergedInto: { group: "positive", version: "uint" },
  VersionedSettings: {
    /** Increases with every change of the settings. */
    version: "uint",
    values: "Settings",
  },
} as const;

export type PlacementTypes = CustomFields & typeof records;
export const placementTypes: PlacementTypes = { ...custom, ...records };

export type Membership = TypeOf<PlacementTypes, "Membership">;
export type VersionedSettings = TypeOf<PlacementTypes, "VersionedSettings">;

/**
 * The RPC methods of placement.
 * - `report`: from a node to the placement leader.
 * - `nudge`: from the leader to a node or a router, which then reports or registers at once.
 * - `register`: from a stateless router to the leader, periodically.
 * - `compact`: from the leader to a node.
 */
export const placementMethods = { report: 13, nudge: 14, register: 15, compact: 16 } as const;
