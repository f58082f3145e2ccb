/**
 * What nodes and routers report to each other for `/v1/activity` and `/v1/views`. It needs no quorum.
 * @module
 */
import { encode, FieldReader } from "../codec/msgpack.ts";

export const monitorMethod = 50;

export type MonitorRequest =
  | { readonly kind: "activity"; readonly afterMs: number }
  /** From `gates.top`. The response is a `TopReport`. */
  | { readonly kind: "top" }
  | { readonly kind: "view" };

/** A summary of one node's `LocalView`, whose size does not depend on the number of healthy shards. */
export interface NodeView {
  readonly node: string;
  /** The other nodes, with the time of their last heartbeat. */
  readonly peers: readonly { readonly name: string; readonly up: boolean; readonly heardAt?: string }[];
  /** Undefined if the node has no replica of placement. */
  readonly placementHasQuorum?: boolean;
  readonly replicas: number;
  readonly leaders: number;
  readonly shardsWithoutQuorum: readonly number[];
}

export function encodeMonitorRequest(r: MonitorRequest): Uint8Array {
  return encode(r.kind === "activity" ? [r.kind, r.afterMs] : [r.kind]);
}

/** @throws ProtocolError */
export function decodeMonitorRequest(bytes: Uint8Array): MonitorRequest {
  const f = FieldReader.of(bytes, "monitor request");
  const kind = f.choice(["activity", "view", "top"] as const);
  return kind === "activity" ? { kind, afterMs: f.integer() } : { kind };
}

export function encodeNodeView(v: NodeView): Uint8Array {
  const peers = v.peers.map(({ name, up, heardAt }) => [name, up, heardAt ?? null]);
  return encode([v.node, peers, v.placementHasQuorum ?? null, v.replicas, v.leaders, v.shardsWithoutQuorum]);
}

/** @throws ProtocolError */
export function decodeNodeView(bytes: Uint8Array): NodeView {
  const f = FieldReader.of(bytes, "node view");
  const node = f.text();
  const peers = f.list((element) => {
    const p = new FieldReader(element, "peer of a node view");
    const peer = { name: p.text(), up: p.boolean() };
    const heardAt = p.optional((r) => r.text());
    return heardAt === undefined ? peer : { ...peer, heardAt };
  });
  const placementHasQuorum = f.optional((r) => r.boolean());
  return {
    node,
    peers,
    ...(placementHasQuorum === undefined ? {} : { placementHasQuorum }),
    replicas: f.integer(),
    leaders: f.integer(),
    shardsWithoutQuorum: f.list((id) => new FieldReader([id], "shard id").integer(1)),
  };
}
