import {
  addressOf,
  type Code,
  encodeSnapshotPageRequest,
  type NodeId,
  ProtocolError,
  readScanResponse,
  type ScannedRow,
  shardSnapshotIdleMs,
  shardSnapshotMethods,
} from "#proto";
import type { Context } from "../calls/call.ts";

/** Timeout after which the same page is requested again. */
const attemptMs = 1_500;
const pauseMs = 100;

type SnapshotContext = Pick<Context, "clock" | "logger" | "rpc" | "stats">;

export type SnapshotPage =
  | { readonly kind: "page"; readonly rows: readonly ScannedRow[]; readonly isLast: boolean }
  /** The snapshot is lost. The pages read so far are useless, because a new snapshot may show a different state. */
  | { readonly kind: "gone"; readonly code?: Code; readonly detail: string };

/** Reads an open snapshot page by page, in encoded-key order, from the node that holds it. */
export class ShardSnapshotReader {
  readonly #context: SnapshotContext;
  readonly #node: NodeId;
  readonly #view: number;
  #page = 0;

  constructor(context: SnapshotContext, node: NodeId, snapshot: number) {
    this.#context = context;
    this.#node = node;
    this.#view = snapshot;
  }

  /** Reads the next page. Calls must not overlap. `done` is called once, and never synchronously. */
  next(done: (page: SnapshotPage) => void): void {
    const { clock, rpc } = this.#context;
    const body = encodeSnapshotPageRequest({ view: this.#view, page: this.#page });
    const endMs = clock.nowMs() + shardSnapshotIdleMs / 2;
    const send = (): void =>
      rpc.call(addressOf(this.#node), shardSnapshotMethods.next, body, attemptMs, (response) => {
        if (!response.ok) {
          if (clock.nowMs() >= endMs) done({ kind: "gone", detail: "the replica stopped responding" });
          else clock.after(pauseMs, send);
          return;
        }
        done(this.#read(response.body));
      });
    send();
  }

  /** Releases the snapshot without reading the remaining pages. */
  close(): void {
    const body = encodeSnapshotPageRequest({ view: this.#view });
    this.#context.rpc.call(addressOf(this.#node), shardSnapshotMethods.next, body, attemptMs, () => {});
  }

  #read(body: Uint8Array): SnapshotPage {
    const { logger, stats } = this.#context;
    try {
      const { result } = readScanResponse(body, 0, body.length);
      if (result.kind !== "page") return { kind: "gone", detail: "the replica released the snapshot" };
      this.#page += 1;
      return { kind: "page", rows: result.rows, isLast: result.rest === undefined };
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      stats.malformed++;
      logger.warn({ node: this.#node, err: error }, "malformed snapshot page from a shard");
      return { kind: "gone", detail: "a replica sent a malformed response" };
    }
  }
}
