import type { NodeId, TxnOpRejection } from "#proto";
import {
  Contributions,
  type Contributors,
  type Failure,
  opFailureTexts,
  type RouteCache,
  type Served,
} from "#router/routing";
import { Problem } from "../api/problem.ts";

/** Returns a node's name, or this node's name for undefined, that is, if no replica responded. */
export type NodeName = (node: NodeId | undefined) => string;

export function nodeNames(ownName: string, cache: Pick<RouteCache, "node">): NodeName {
  return (node) => (node === undefined ? ownName : (cache.node(node)?.name ?? String(node)));
}

export function servedHead({ shard, servedBy, replayed }: Served, nodeName: NodeName): string {
  const shardField = shard === undefined ? "" : `Kvorum-Shard: ${shard}\r\n`;
  return `Kvorum-Served-By: ${nodeName(servedBy)}\r\n${shardField}${replayed === true ? replayHead : ""}`;
}

const replayHead = "Idempotent-Replay: true\r\n";

/** Collects the shards and nodes that contributed to one response. */
export class ServedByMany {
  readonly #contributions = new Contributions();
  /** The total number of RPCs sent. */
  attempts = 0;
  #isReplayed = false;

  add(served: Served): void {
    if (served.replayed === true) this.#isReplayed = true;
    this.#contributions.add(served);
    this.attempts += served.attempts;
  }

  head(nodeName: NodeName): string {
    const head = headOfMany(this.#contributions.all, nodeName);
    return this.#isReplayed ? head + replayHead : head;
  }
}

export function headOfMany({ shards, nodes }: Contributors, nodeName: NodeName): string {
  const names = nodes.length === 0 ? [nodeName(undefined)] : [...nodes].sort(byNumber).map(nodeName);
  return listField("Kvorum-Served-By", names) + shardsHead([...shards].sort(byNumber));
}

/** `Kvorum-Shard`, and `Kvorum-Shard-Count` if the list is truncated. */
export function shardsHead(shards: readonly number[]): string {
  const count = shards.join(", ").length > listBytesMax ? `Kvorum-Shard-Count: ${shards.length}\r\n` : "";
  return listField("Kvorum-Shard", shards) + count;
}

/** Limit of a header that lists shards or nodes. By default nginx rejects a head above 4 KiB. */
const listBytesMax = 512;

/** A header with as many leading items as fit into `listBytesMax`; no header for an empty list. */
function listField(name: string, items: readonly (string | number)[]): string {
  if (items.length === 0) return "";
  const list = items.join(", ");
  const end = list.length > listBytesMax ? list.lastIndexOf(", ", listBytesMax) : list.length;
  return `${name}: ${list.slice(0, end)}\r\n`;
}

function byNumber(a: number, b: number): number {
  return a - b;
}

/** @param revision - the key's current revision, or 0 if it does not exist */
export function preconditionFailed(revision: number, head: string): Problem {
  const fields = { revision };
  if (revision === 0) return new Problem("precondition_failed", "the key does not exist", { head, fields });
  return new Problem("precondition_failed", `the key is at revision ${revision}`, {
    head: `${head}ETag: "${revision}"\r\n`,
    fields,
  });
}

export function problemOfRejection({ reason, revision }: TxnOpRejection, head: string): Problem {
  if (reason === "precondition_failed") return preconditionFailed(revision, head);
  return new Problem(reason, opFailureTexts[reason], { head, outcome: "not_applied" });
}

export function problemOf(failure: Failure, head: string): Problem {
  const { code, detail, outcome, retryAfterMs, rejectedBy, earliestMicros, unavailableShard } = failure;
  const fields = {
    ...(earliestMicros === undefined ? {} : { earliest: earliestMicros }),
    ...(unavailableShard === undefined ? {} : { unavailable_shard: unavailableShard }),
    ...(failure.isCommitted && { committed: true }),
    ...(failure.deletedAtLeast === undefined ? {} : { deleted_at_least: failure.deletedAtLeast }),
  };
  return new Problem(code, detail, { head, fields, outcome, retryAfterMs, rejectedBy });
}
