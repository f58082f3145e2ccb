import { type Codec, codecOf, type TypeOf } from "#proto";
import { type StateSchema, stateSchema } from "./records.ts";

const records = {
  NewJob: {
    kind: "JobKind",
    reason: "string",
    node: "positive?",
    shards: "positive[]",
    total: "uint",
    tasks: "Task[]",
    plan: "string?",
    trigger: "SplitBy?",
  },
  KeyspaceTier: ["warm", "cold", "auto"],
  FinalState: ["done", "failed", "cancelled"],
  PlacementCommand: {
    tag: "name",
    variants: {
      "node.join": {
        nonce: "string",
        node: "string",
        http: "string",
        labels: "StoredLabels",
        version: "string",
        supports: "ClusterVersion",
      },
      /** A node restarted with a different address, build or labels. */
      "node.refresh": {
        id: "positive",
        http: "string",
        labels: "StoredLabels",
        version: "string",
        supports: "ClusterVersion",
      },
      "node.liveness": { id: "positive", down: "boolean" },
      /** The node has returned from a failure. It is counted once for each `report`. */
      "node.failed": { id: "positive", report: "string" },
      "node.update": { id: "positive", labels: "StoredLabels?", weight: "number?" },
      /**
       * Drains, undrains, decommissions or recommissions a node. The membership changes at once, and the job
       * does the work. A drain suspends repair until `untilMicros`.
       */
      "node.membership": { id: "positive", membership: "Membership", untilMicros: "uint?", job: "NewJob" },
      /** With `force`, a node that is down is deleted even if it holds replicas. */
      "node.delete": { id: "positive", force: "boolean", reason: "string" },
      "keyspace.create": {
        keyspace: "string",
        partition: "Partition",
        slots: "uint",
        replicas: "positive",
        /** One more boundary than there are shards. */
        bounds: "bytes[]",
        /** The nodes of each shard, starting with the node of its first leader. */
        placements: "positive[][]",
        reason: "string",
        /** `replicas` was requested explicitly and does not follow the cluster setting. */
        ownReplicas: "flag",
        /** Present if it was requested explicitly. */
        tier: "KeyspaceTier?",
        historyMs: "positive?",
        maxBytes: "positive?",
      },
      /** Sets the size limit, which is 0 for none, and the history and tier if the request had them too. */
      "keyspace.limit": { id: "positive", maxBytes: "uint", keepMs: "uint?", tier: "KeyspaceTier?" },
      /** Records the size of a keyspace that has reached its limit, or has fallen below it again. */
      "keyspace.full": { id: "positive", bytes: "uint" },
      "keyspace.size": { size: "LiveSizeRow" },
      /** Sets how long key history is kept, which is 0 for none, and the tier if the request had both. */
      "keyspace.history": { id: "positive", keepMs: "uint", tier: "KeyspaceTier?" },
      "keyspace.tier": { id: "positive", tier: "KeyspaceTier" },
      /** Changes the tier of shards in keyspaces of tier `auto`. The schedulers then move their replicas. */
      "shards.tier": { ids: "positive[]", tier: ["warm", "cold"], reason: "string" },
      /** Records the quiet time of such shards, so the next placement leader does not count from zero. */
      "shards.quiet": { ids: "positive[]", quietMs: "uint" },
      /** Retires the keyspace's shards at once. A job tracks the destruction of their `total` replicas. */
      "keyspace.delete": { id: "positive", total: "uint", reason: "string" },
      /** Records newer epochs that shard leaders have reported. */
      "shards.report": { descriptors: "ShardDescriptor[]" },
      /** Records that all initial replicas of these shards exist. */
      "shards.born": { ids: "positive[]" },
      "shards.retire": { ids: "positive[]", reason: "string" },
      /** Records that the shard has applied the split of operation `id`. */
      "shards.split": { id: "positive" },
      /** Records that the target has applied the merge of operation `id`. */
      "shards.merge": { id: "positive" },
      /** Raises the cluster version to one that every node supports. */
      "cluster.raise": { version: "positive" },
      /** Makes the cluster a standby, or promotes it. */
      "cluster.standby": { on: "boolean" },
      /** Closes the cluster for a rebuild. `replaces` must name an unfinished one of another source. */
      "cluster.close": { source: "string", replaces: "string?" },
      /** Ends the rebuild of `source`, whose revisions are below `floorMicros`; without one, only opens. */
      "cluster.open": { source: "string?", floorMicros: "uint?", force: "flag" },
      /** Creates or replaces a stored token, if `version` is the next version of the table. */
      "token.put": { version: "positive", change: ["created", "changed", "rotated"], token: "StoredToken" },
      "token.revoke": { token: "string" },
      /** Replaces all imported tokens, if `version` is the next version of the table. */
      "tokens.import": { version: "positive", tokens: "StoredToken[]" },
      /** Records last uses, so that the next placement leader knows them. */
      "tokens.used": { uses: "TokenUse[]" },
      /** Replaces the record of an archive. `baseServedMicros` is the request that it ends, or 0. */
      "archive.report": { report: "ArchiveReport", baseServedMicros: "uint" },
      /** Requests a new base. Here and below, `archive` is the short id. */
      "archive.base": { archive: "string" },
      "archive.forget": { archive: "string" },
      /** Marks the position at which placement's own replicas are compared. */
      "scrub.mark": { check: "string" },
      "scrub.record": { comparison: "Comparison", run: "uint" },
      /** A check has started and failed. `unreadable` lists the nodes on which a read returned an error. */
      "scrub.fail": { group: "uint", unreadable: "positive[]" },
      "scrub.start": { id: "positive", shard: "uint?" },
      "scrub.end": { id: "uint", state: ["done", "cancelled"], skips: "ScrubSkip[]" },
      /** Records what a recovery did to one shard or to the cluster. It only adds an event and a decision. */
      "cluster.recovered": { reason: "string", shard: "positive?" },
      /** Changes no state. It emits an event and gives the request's idempotency key something to record. */
      "logs.compacted": { count: "uint", reason: "string", shard: "positive?" },
      "config.set": { changes: "object" },
      /** Apply assigns the ids of new replicas and of a split's children. */
      "operation.begin": {
        kind: "OperationKind",
        group: "uint",
        reason: "string",
        steps: "Step[]",
        move: "MoveInfo?",
        job: "positive?",
        /** The index of the task of `job` that the operation executes. */
        task: "uint?",
        background: "flag",
        target: "positive?",
        trigger: "SplitBy?",
      },
      /** Records the split keys that a replica suggested. Apply assigns the children's ids. */
      "operation.split": { id: "positive", boundaries: "bytes[]" },
      /** Records that the source is frozen on all its replicas, so the target may take over its range. */
      "operation.merge": { id: "positive", source: "ShardDescriptor", frozen: "Frozen" },
      /** The step before `at` is complete. */
      "operation.advance": { id: "positive", at: "positive" },
      "operation.end": { id: "positive", state: "FinalState", detail: "string" },
      "job.begin": { job: "NewJob" },
      /** Appends newly planned tasks. */
      "job.extend": { id: "positive", tasks: "Task[]" },
      /** Finishes a task that needs no operation or cannot have one. */
      "job.task": { id: "positive", task: "uint", state: ["done", "failed"], detail: "string" },
      "job.end": { id: "positive", state: "FinalState", detail: "string" },
      /** Stores audit records. With `command`, it stores them only if that is applied now (R84). */
      audit: { entries: "AuditEntry[]", command: "PlacementCommand?" },
      /** Applies `command` at most once per idempotency key. A retry must have the same fingerprint. */
      once: {
        key: "string",
        fingerprint: "string",
        status: "uint",
        body: "unknown",
        command: "PlacementCommand",
      },
    },
  },
} as const;

type Schema = StateSchema & typeof records;

/** A command of placement's log. Apply validates it again, and rejects it if the state forbids it (R12). */
export type Command = TypeOf<Schema, "PlacementCommand">;
export type CommandOf<N extends Command["name"]> = Extract<Command, { readonly name: N }>;
export type NewJob = TypeOf<Schema, "NewJob">;

const codec: Codec<Command> = codecOf<Schema, "PlacementCommand">(
  { ...stateSchema, ...records },
  "PlacementCommand",
);
export const encodeCommand: Codec<Command>["encode"] = codec.encode;
/** @throws ProtocolError for an unknown or malformed command. The replica must stop, not skip it (R11). */
export const decodeCommand: Codec<Command>["decode"] = codec.decode;

/**
 * The result of applying a command.
 * - `value`: its output, such as an assigned id.
 * - `replayed`: the result is that of an earlier command with the same idempotency key.
 * - `mismatch`: the idempotency key was used for a different request.
 */
export type CommandResult =
  | { readonly ok: true; readonly value: number; readonly replayed?: boolean }
  | { readonly ok: false; readonly detail: string; readonly mismatch?: boolean };

/** The outcome of a proposal. `never` means that the command was not applied and never will be. */
export type ProposalOutcome = CommandResult | "never" | "unknown";
