import { createHash } from "node:crypto";
import { decodeKey, noBytes } from "#proto";
import type { DumpOutcome, DumpPage, ScannedItem } from "#router/routing";
import { Problem, problemFields } from "../../api/problem.ts";
import { authoriseRange } from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import { readFreshness, readRequest } from "../../request/data-request.ts";
import type { ServerExchange } from "../../server/server-exchange.ts";
import type { HandlerContext } from "../context.ts";
import { problemOf, servedHead } from "../failures.ts";
import { itemLines } from "./item-writer.ts";
import { heartbeatOf } from "./scan-lines.ts";

/** Sorts before every encoded key, since none is empty. */
const firstKey = Uint8Array.of(0);
const linesType = "application/x-ndjson";

type Opened = Exclude<DumpOutcome, { kind: "failed" }>;

/**
 * `GET /v1/backup`: the contents of one shard at a single revision, as NDJSON. The first line describes the
 * part and says where the next one begins. Each key takes one line. The last line has the number of keys and
 * the SHA-256 of all preceding lines.
 * @throws Problem if the request is invalid
 */
export function serveBackup(exchange: ServerExchange, context: HandlerContext): void {
  requireType(exchange, linesType);
  const { keyspace, permissions, query, timeoutMs } = readRequest(exchange);
  authoriseRange(permissions, "read", { start: noBytes, end: noBytes });
  const part = query.take("part") ?? "";
  const start = part === "" ? firstKey : boundaryOf(part);
  const { snapshot, at } = readFreshness(query);
  if (exchange.audit?.holds(() => serveBackup(exchange, context)) === true) return;
  context.router.dump({ keyspace, start, timeoutMs, snapshot, at }, (outcome) => {
    const head = servedHead(outcome, context.nodeName);
    if (outcome.kind === "failed") exchange.fail(problemOf(outcome, head));
    else
      new BackupLines(exchange, outcome, part).begin(
        head,
        context.cache.keyspace(keyspace)?.sorted.length,
        at ?? context.clock.wallMicros(),
      );
  });
}

/** Streams one part, with backpressure: the next page is read only after the previous one was written. */
class BackupLines {
  readonly #exchange: ServerExchange;
  readonly #opened: Opened;
  readonly #start: string;
  readonly #hash = createHash("sha256");
  #keys = 0;

  constructor(exchange: ServerExchange, opened: Opened, start: string) {
    this.#exchange = exchange;
    this.#opened = opened;
    this.#start = start;
  }

  /**
   * @param shards - the number of shards of the keyspace, according to the route cache
   * @param atMicros - the time of the state that the part holds
   */
  begin(head: string, shards: number | undefined, atMicros: number): void {
    const { method, response } = this.#exchange;
    const { dump, revision, keyspace, origin, end } = this.#opened;
    const isOpen = this.#exchange.open(
      200,
      `${head}Cache-Control: no-store\r\nContent-Type: ${linesType}\r\n`,
    );
    if (!isOpen || method === "HEAD") {
      dump.close();
      if (isOpen) response.end();
      return;
    }
    const { name, partition } = keyspace;
    const shape = {
      slots: partition === "hash" ? keyspace.slots : undefined,
      shards: shards === 0 ? undefined : shards,
      // A keyspace that inherits the cluster's `replicas` must also inherit it in the cluster into which it
      // is restored.
      replicas: keyspace.ownReplicas === true ? keyspace.replicas : undefined,
      tier: keyspace.tier,
      history_ms: keyspace.history?.keepMs || undefined,
    };
    const at = new Date(atMicros / 1_000).toISOString();
    const bounds = { start: this.#start, end: Buffer.from(end).toString("hex") };
    this.#write(
      `${JSON.stringify({ backup: 1, keyspace: name, partition, ...shape, ...bounds, origin, revision, at })}\n`,
    );
  }

  #write(lines: string | Uint8Array): void {
    this.#hash.update(lines);
    this.#exchange.write(lines, () => this.#next());
  }

  #next(): void {
    const { dump } = this.#opened;
    if (this.#exchange.response.destroyed) dump.close();
    else dump.next((page) => this.#take(page));
  }

  #take(page: DumpPage): void {
    const { requestId, response } = this.#exchange;
    if (page.kind === "gone") {
      const error = problemFields(new Problem(page.code ?? "unavailable", page.detail), requestId, undefined);
      response.end(`${JSON.stringify({ error })}\n`);
      return;
    }
    const { partition } = this.#opened.keyspace;
    // Leases are not restored, so a key that would end with its lease is omitted, and any other loses the
    // lease.
    const items: ScannedItem[] = [];
    for (const { key, stored } of page.rows) {
      if (stored.lease !== undefined && stored.outlivesLease !== true) continue;
      const { revision, contentType, value } = stored;
      const saved = stored.lease === undefined ? stored : { revision, contentType, value };
      items.push({ key: decodeKey(key, partition), stored: saved });
    }
    const lines = itemLines(items, { keysOnly: false, isBase64: false });
    this.#keys += items.length;
    if (!page.isLast && items.length === 0)
      return this.#exchange.write(heartbeatOf(this.#exchange), () => this.#next());
    if (!page.isLast) return this.#write(lines);
    this.#opened.dump.close();
    const sha256 = this.#hash.update(lines).digest("hex");
    const trailer = `${JSON.stringify({ keys: this.#keys, sha256 })}\n`;
    this.#exchange.end(Buffer.concat([lines, Buffer.from(trailer)]));
  }
}

/** @throws Problem bad_parameter */
function boundaryOf(part: string): Uint8Array {
  if (/^(?:[\da-f]{2})+$/.test(part)) return Buffer.from(part, "hex");
  throw new Problem("bad_parameter", 'parameter "part": must be the "end" of the previous part');
}
