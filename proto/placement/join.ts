import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";
import { type FoundingTypes, foundingTypes } from "./founding.ts";

/**
 * The messages with which nodes and stateless routers enter a cluster.
 * @module
 */

export const damageReasonLengthMax = 500;

const records = {
  /** A node requests to delete its damaged store (R105). `round` is random, and identifies the reply. */
  DamageNotice: {
    clusterId: "string",
    nodeId: "positive",
    name: "string",
    round: "string",
    reason: "string",
  },
  /** Broadcast to all nodes under a cluster name. */
  JoinRequest: {
    tag: "kind",
    variants: {
      /**
       * Checks before a bootstrap whether the cluster already exists (R30). Only candidates read `poll`
       * (R64), and only placement's leader reads `damage`.
       */
      probe: { poll: "FoundingPoll?", damage: "DamageNotice?" },
      /** Requests a node id for an empty data directory. A retry with the same nonce gets the same id. */
      node: {
        nonce: "string",
        name: "string",
        http: "string",
        labels: "Labels",
        version: "string",
        /** The highest cluster version that its build supports. */
        supports: "ClusterVersion",
        /** If another node has the name, the sender waits to replace it. */
        replaces: "flag",
      },
      router: { supports: "ClusterVersion" },
    },
  },
  JoinReply: {
    tag: "kind",
    variants: {
      /** The cluster exists. The reply to a probe, and to a node from any member but the placement leader. */
      member: { clusterId: "string", leader: "positive?" },
      joined: {
        clusterId: "string",
        nodeId: "positive",
        members: "uint[]",
        clusterVersion: "ClusterVersion",
      },
      refused: { clusterId: "string", detail: "string" },
      router: {
        clusterId: "string",
        members: "uint[]",
        /** Early releases send a route table here, which no router reads. */
        unused: "bytes?",
        settings: "VersionedSettings",
        clusterVersion: "ClusterVersion",
      },
      /** A request must wait: one with `replaces` or `damage`, or any join behind the barrier. */
      waiting: { clusterId: "string", detail: "string" },
      /**
       * A candidate's reply to a poll. `boundTo` is the cluster id of the charter that it has pledged to or
       * proposes.
       */
      candidate: { round: "string", candidate: "Candidate", boundTo: "string?" },
      /** No group needs the damaged store. All replicas that it ever had have ids below `replicaIdMin`. */
      released: {
        clusterId: "string",
        round: "string",
        replicaIdMin: "positive",
        clusterVersion: "ClusterVersion",
      },
    },
  },
  /** Subscribes a stateless router to route changes. The router repeats it to stay subscribed. */
  RegisterRequest: { routes: "...RouteVersion", settingsVersion: "uint", supports: "ClusterVersion" },
  RegisterReply: {
    tag: "kind",
    variants: {
      ok: { settings: "VersionedSettings?", clusterVersion: "ClusterVersion" },
      not_leader: { leader: "positive?" },
    },
  },
} as const;

type Schema = FoundingTypes & typeof records;
const schema: Schema = { ...foundingTypes, ...records };

export type DamageNotice = TypeOf<Schema, "DamageNotice">;
export type JoinRequest = TypeOf<Schema, "JoinRequest">;
export type JoinReply = TypeOf<Schema, "JoinReply">;
export type RegisterRequest = TypeOf<Schema, "RegisterRequest">;
export type RegisterReply = TypeOf<Schema, "RegisterReply">;

export const joinRequestCodec: Codec<JoinRequest> = codecOf(schema, "JoinRequest");
export const joinReplyCodec: Codec<JoinReply> = codecOf(schema, "JoinReply");
export const registerRequestCodec: Codec<RegisterRequest> = codecOf(schema, "RegisterRequest");
export const registerReplyCodec: Codec<RegisterReply> = codecOf(schema, "RegisterReply");
