/**
 * What nodes and routers report to each other for `/v1/activity` and `/v1/views`. It needs no quorum.
 * @module
 */
import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";

export const monitorMethod = 50;

const schema = {
  MonitorRequest: {
    tag: "kind",
    variants: {
      activity: { afterMs: "uint" },
      /** The response is a `TopReport`. */
      top: {},
      view: {},
    },
  },
  /** A summary of one node's `LocalView`, whose size does not depend on the number of healthy shards. */
  NodeView: {
    node: "string",
    peers: "Peer[]",
    /** Absent if the node has no replica of placement. */
    placementHasQuorum: "boolean?",
    replicas: "uint",
    leaders: "uint",
    shardsWithoutQuorum: "positive[]",
  },
  /** Another node, with the time of its last heartbeat. */
  Peer: { name: "string", up: "boolean", heardAt: "string?" },
} as const;

export type MonitorRequest = TypeOf<typeof schema, "MonitorRequest">;
export type NodeView = TypeOf<typeof schema, "NodeView">;

export const monitorRequestCodec: Codec<MonitorRequest> = codecOf(schema, "MonitorRequest");
export const nodeViewCodec: Codec<NodeView> = codecOf(schema, "NodeView");
