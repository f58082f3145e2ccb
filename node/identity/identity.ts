import { charterOfBootstrap, unwrapIdentity } from "#legacy";
import {
  type Charter,
  type ClusterId,
  charterCodec,
  encode,
  FieldReader,
  metaTags,
  type NodeId,
  type ReplicaId,
} from "#proto";
import { invariant } from "#runtime";
import type { Batch, Engine } from "#storage";

/**
 * The identity of a data directory. The node ID is stored nowhere else, so a node that loses its disk becomes
 * a new node (R1). In the state `joining` a join request is in flight, and the nonce makes a retry get the
 * same response.
 */
export type Identity =
  | {
      readonly kind: "joining";
      readonly cluster: string;
      readonly name: string;
      readonly nonce: string;
      /** The directory has seen a cluster of this name, and therefore never founds one (R64). */
      readonly hasSeenCluster?: true;
      /** The charter to which the directory last pledged (R64). */
      readonly pledge?: Charter;
    }
  | {
      readonly kind: "member";
      readonly cluster: string;
      readonly name: string;
      readonly clusterId: ClusterId;
      readonly nodeId: NodeId;
      readonly nonce: string;
      /** The highest cluster version that this node has seen. */
      readonly clusterVersion: number;
      /** On a founder: the input for creating its first replica of placement. */
      readonly charter?: Charter;
      /**
       * The cluster was recovered under this ID without the node, which must never run in the old cluster
       * again (R43).
       */
      readonly leftBehindBy?: ClusterId;
      /**
       * How often a damaged store was replaced. Replicas with lower ids may have voted from such a store, so
       * the node never creates one (R105).
       */
      readonly resets?: { readonly count: number; readonly replicaIdMin: ReplicaId };
    };

export type Joining = Extract<Identity, { kind: "joining" }>;
export type Member = Extract<Identity, { kind: "member" }>;

/** @returns why a node with these flags must not use the directory, or undefined if it may */
export function whyNotOwner(
  identity: Identity,
  { cluster, name, nodeId }: { readonly cluster: string; readonly name: string; readonly nodeId?: NodeId },
): string | undefined {
  const prefix = "this is the data directory of";
  if (identity.cluster !== cluster) return `${prefix} cluster ${identity.cluster}, not ${cluster}`;
  if (identity.name !== name) return `${prefix} node ${identity.name}, not ${name}`;
  if (nodeId === undefined || identity.kind !== "member" || identity.nodeId === nodeId) return undefined;
  return `${prefix} node ${identity.nodeId}, not ${nodeId}`;
}

const identityKey = Uint8Array.of(metaTags.node);

/** @throws ProtocolError if the row cannot be decoded */
export function readIdentity(engine: Engine): Identity | undefined {
  const value = unwrapIdentity(engine.get("meta", identityKey));
  return value === undefined ? undefined : decodeIdentity(value);
}

/** @throws ProtocolError */
export function decodeIdentity(value: Uint8Array): Identity {
  const f = FieldReader.of(value, "node identity");
  const kind = f.choice(["joining", "member"] as const);
  const base = { cluster: f.text(), name: f.text(), nonce: f.text() };
  if (kind === "joining") {
    const seen = f.optional((r) => r.boolean()) === true ? ({ hasSeenCluster: true } as const) : {};
    const pledge = f.optional((r) => charterCodec.decode(r.bytes()));
    return { kind, ...base, ...seen, ...(pledge === undefined ? {} : { pledge }) };
  }
  const clusterId = f.text();
  const nodeId = f.integer(1);
  const bootstrap = f.optional((r) => r.any());
  const clusterVersion = f.optional((r) => r.integer(1)) ?? 1;
  const leftBehindBy = f.optional((r) => r.text());
  const stored = f.optional((r) => charterCodec.decode(r.bytes()));
  const charter =
    bootstrap === undefined ? stored : charterOfBootstrap(bootstrap, { ...base, clusterVersion });
  const resets = f.optional((r) => ({ count: r.integer(1), replicaIdMin: r.integer(1) }));
  return {
    kind,
    ...base,
    clusterId,
    nodeId,
    clusterVersion,
    ...(leftBehindBy === undefined ? {} : { leftBehindBy }),
    ...(charter === undefined ? {} : { charter }),
    ...(resets === undefined ? {} : { resets }),
  };
}

/** Writes the identity with a sync. It must be durable before any peer learns of it. */
export function writeIdentity(engine: Engine, identity: Identity, done: (error?: Error) => void): void {
  const batch = engine.batch();
  putIdentity(batch, identity);
  engine.write(batch, { sync: true }, done);
}

export function putIdentity(batch: Batch, identity: Identity): void {
  batch.put("meta", identityKey, encodeIdentity(identity));
}

export function encodeIdentity(identity: Identity): Uint8Array {
  const fields: unknown[] = [identity.kind, identity.cluster, identity.name, identity.nonce];
  if (identity.kind === "member") {
    // The null is the place of the legacy terms of `--bootstrap`.
    fields.push(identity.clusterId, identity.nodeId, null);
    fields.push(identity.clusterVersion, identity.leftBehindBy ?? null);
  } else {
    fields.push(identity.hasSeenCluster === true);
  }
  const charter = identity.kind === "member" ? identity.charter : identity.pledge;
  const resets = identity.kind === "member" ? identity.resets : undefined;
  invariant(
    charter === undefined || resets === undefined,
    "a reset removes the charter, or its record would be lost (R105)",
  );
  if (charter !== undefined) fields.push(charterCodec.encode(charter));
  if (resets !== undefined) fields.push(null, resets.count, resets.replicaIdMin);
  return encode(fields);
}
