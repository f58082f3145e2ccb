import { createHash } from "node:crypto";
import { decodeKey, noBytes } from "#proto";
import type { RouteCache, Router, ViewOutcome, ViewPage } from "#router/routing";
import { Problem, problemFields } from "../api/problem.ts";
import { authoriseRange } from "../auth/access.ts";
import { requireType } from "../request/accept.ts";
import { jsonOfBytes } from "../request/byte-values.ts";
import { readRequest } from "../request/data-request.ts";
import type { ServerExchange } from "../server/server-exchange.ts";
import { type NodeName, problemOf, servedHead } from "./failures.ts";
import { headFields } from "./results.ts";

/** Before every key that there can be, as an encoded one is never empty. */
const firstKey = Uint8Array.of(0);
const linesType = "application/x-ndjson";

export interface BackupOptions {
  readonly router: Pick<Router, "view">;
  readonly cache: Pick<RouteCache, "keyspace">;
  readonly nodeName: NodeName;
}

type Opened = Exclude<ViewOutcome, { kind: "failed" }>;

/**
 * `/v1/backup`: all that one shard holds, as of one revision. The first line says what it is and where the next part
 * begins, then comes a key a line, and the last line has their number and the SHA-256 of all before it.
 */
export class BackupHandler {
  readonly #options: BackupOptions;

  constructor(options: BackupOptions) {
    this.#options = options;
  }

  /** @throws Problem for what is wrong with the request itself */
  serve(exchange: ServerExchange): void {
    requireType(exchange, linesType);
    const { keyspace, grant, query, timeoutMs } = readRequest(exchange);
    authoriseRange(grant, "read", { start: noBytes, end: noBytes });
    const part = query.take("part") ?? "";
    const start = part === "" ? firstKey : boundaryOf(part);
    this.#options.router.view({ keyspace, start, timeoutMs }, (outcome) => {
      const head = servedHead(outcome, this.#options.nodeName);
      if (outcome.kind === "failed") exchange.fail(problemOf(outcome, head));
      else
        new BackupLines(exchange, outcome, part).begin(
          head,
          this.#options.cache.keyspace(keyspace)?.sorted.length,
        );
    });
  }
}

/** One part as lines. Nothing is read before the client has taken what was. */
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

  /** @param shards - of the keyspace, as far as this router knows them */
  begin(head: string, shards: number | undefined): void {
    const { method, response } = this.#exchange;
    const { view, revision, keyspace, origin, end } = this.#opened;
    const isOpen = this.#exchange.open(
      200,
      `${head}Cache-Control: no-store\r\nContent-Type: ${linesType}\r\n`,
    );
    if (!isOpen || method === "HEAD") {
      view.close();
      if (isOpen) response.end();
      return;
    }
    const { name, partition } = keyspace;
    const shape = {
      slots: partition === "hash" ? keyspace.slots : undefined,
      shards: shards === 0 ? undefined : shards,
      // A keyspace that follows the cluster's `replicas` follows that of the cluster it is restored into.
      replicas: keyspace.ownReplicas === true ? keyspace.replicas : undefined,
    };
    const at = new Date().toISOString();
    const bounds = { start: this.#start, end: Buffer.from(end).toString("hex") };
    this.#write(
      `${JSON.stringify({ backup: 1, keyspace: name, partition, ...shape, ...bounds, origin, revision, at })}\n`,
    );
  }

  #write(text: string): void {
    this.#hash.update(text);
    this.#exchange.write(text, () => this.#next());
  }

  #next(): void {
    const { view } = this.#opened;
    if (this.#exchange.response.destroyed) view.close();
    else view.next((page) => this.#take(page));
  }

  #take(page: ViewPage): void {
    const { requestId, response } = this.#exchange;
    if (page.kind === "gone") {
      const error = problemFields(new Problem("unavailable", page.detail), requestId, undefined);
      response.end(`${JSON.stringify({ error })}\n`);
      return;
    }
    const { partition } = this.#opened.keyspace;
    const lines = page.rows.map(({ key, stored }) => {
      const item = { key: jsonOfBytes(decodeKey(key, partition)), value: jsonOfBytes(stored.value) };
      return `${JSON.stringify({ ...item, ...headFields(stored) })}\n`;
    });
    const text = lines.join("");
    this.#keys += lines.length;
    if (!page.isLast) return this.#write(text);
    this.#opened.view.close();
    const sha256 = this.#hash.update(text).digest("hex");
    response.end(`${text}${JSON.stringify({ keys: this.#keys, sha256 })}\n`);
  }
}

/** @throws Problem bad_parameter */
function boundaryOf(part: string): Uint8Array {
  if (/^(?:[\da-f]{2})+$/.test(part)) return Buffer.from(part, "hex");
  throw new Problem("bad_parameter", 'parameter "part": must be the "end" of the previous part');
}
