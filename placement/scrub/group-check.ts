import {
  addressOf,
  type NodeId,
  type ReplicaDescriptor,
  type ScrubReply,
  type ScrubRequest,
  scrubMethod,
  scrubReplyCodec,
  scrubRequestCodec,
  tryDecode,
} from "#proto";
import { invariant } from "#runtime";
import type { PlacementDependencies } from "../dependencies.ts";
import type { Comparison } from "../state/records.ts";

const timeoutMs = 2_000;
/** A poll is repeated, because one lost message must not waste minutes of reading. */
const pollRetriesMax = 1;
const silent: ScrubReply = { kind: "failed", reason: "does not respond" };
const malformed: ScrubReply = { kind: "failed", reason: "sent a malformed response" };

export interface CheckResult {
  /** The replicas that were hashed at one index; undefined if there are none. */
  readonly compared: Omit<Comparison, "atMicros"> | undefined;
  /** Why the other replicas were not compared. */
  readonly problems: readonly string[];
  /** The nodes on which a read has returned an error. */
  readonly unreadable: readonly NodeId[];
}

export interface GroupCheckOptions {
  readonly rpc: PlacementDependencies["rpc"];
  readonly clock: Pick<PlacementDependencies["clock"], "nowMs">;
  readonly request: Pick<ScrubRequest, "check" | "group" | "isUrgent">;
  /** A block that a node has cached before this time, on `clock`, must be read from the disk. */
  readonly freshSinceMs: number;
  /** At least one. */
  readonly replicas: readonly ReplicaDescriptor[];
  readonly nameOf: (node: NodeId) => string;
  /** Does not run after `cancel`. */
  readonly done: (result: CheckResult) => void;
}

/** One check of one group: prepares its replicas, has its leader log a mark, and collects the hashes. */
export class GroupCheck {
  /** The most that any replica has read. */
  readBytes = 0;
  readonly #options: GroupCheckOptions;
  readonly #replies = new Map<ReplicaDescriptor, ScrubReply>();
  #hasEnded = false;

  constructor(options: GroupCheckOptions) {
    invariant(options.replicas.length > 0, "a check has a replica to read, or it would never end");
    this.#options = options;
  }

  get nodes(): readonly NodeId[] {
    return this.#options.replicas.map(({ nodeId }) => nodeId);
  }

  start(): void {
    const { replicas } = this.#options;
    this.#replies.clear();
    for (const replica of replicas)
      this.#call(replica, "prepare", (reply) => {
        this.#replies.set(replica, reply);
        if (this.#replies.size < replicas.length) return;
        // A node responds with `reading` while it empties its caches. It delays that response, so the
        // repetition needs no pause.
        if ([...this.#replies.values()].some(({ kind }) => kind === "reading")) this.start();
        else this.#mark();
      });
  }

  /** The nodes close their cursors when the polls stop. */
  cancel(): void {
    this.#hasEnded = true;
  }

  #mark(): void {
    const prepared = [...this.#replies].filter(([, { kind }]) => kind === "waiting");
    const [leader] = prepared.find(([, reply]) => reply.kind === "waiting" && reply.isLeader) ?? [];
    if (leader === undefined) return this.#end(["it has no leader"]);
    for (const [replica] of prepared) this.#poll(replica, replica === leader ? "mark" : "poll");
  }

  #poll(replica: ReplicaDescriptor, step: "mark" | "poll", retries = 0): void {
    this.#call(replica, step, (reply) => {
      if (reply === silent && retries < pollRetriesMax) return this.#poll(replica, "poll", retries + 1);
      this.#replies.set(replica, reply);
      if (reply.kind === "reading") this.readBytes = Math.max(this.readBytes, reply.bytes);
      if (!isFinal(reply)) return this.#poll(replica, "poll");
      const isUnmarked = step === "mark" && reply.kind === "failed";
      if (isUnmarked || [...this.#replies.values()].every(isFinal)) this.#end([]);
    });
  }

  #end(problems: string[]): void {
    invariant(!this.#hasEnded, "a check has one result, and none after it is cancelled");
    this.#hasEnded = true;
    const { nameOf, request, done } = this.#options;
    const first = [...this.#replies.values()].find((reply) => reply.kind === "done");
    const replicas: Comparison["replicas"][number][] = [];
    for (const replica of this.#options.replicas) {
      const { nodeId, replicaId } = replica;
      const reply = this.#replies.get(replica);
      if (reply?.kind === "failed") problems.push(`${nameOf(nodeId)} ${reply.reason}`);
      if (reply?.kind !== "done") continue;
      // A duplicated request logs a second mark, and a snapshot can carry a replica past the first.
      if (reply.index === first?.index) replicas.push({ nodeId, replicaId, digests: reply.digests });
      else problems.push(`${nameOf(nodeId)} was read at another index`);
    }
    const compared = first && { group: request.group, index: first.index, version: first.version, replicas };
    const unreadable = [...this.#replies]
      .filter(([, reply]) => reply.kind === "failed" && reply.isUnreadable === true)
      .map(([{ nodeId }]) => nodeId);
    done({ compared, problems, unreadable });
  }

  #call(replica: ReplicaDescriptor, step: ScrubRequest["step"], done: (reply: ScrubReply) => void): void {
    const { rpc, clock, request, freshSinceMs } = this.#options;
    const cacheAgeMsMax = Math.ceil(clock.nowMs() - freshSinceMs);
    const body = scrubRequestCodec.encode({ ...request, step, replicaId: replica.replicaId, cacheAgeMsMax });
    rpc.call(addressOf(replica.nodeId), scrubMethod, body, timeoutMs, (result) => {
      if (!this.#hasEnded)
        done(result.ok ? (tryDecode(scrubReplyCodec.decode, result.body) ?? malformed) : silent);
    });
  }
}

function isFinal({ kind }: ScrubReply): boolean {
  return kind === "done" || kind === "failed";
}
