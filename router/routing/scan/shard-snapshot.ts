import {
  addressOf,
  encodeViewPageRequest,
  type NodeId,
  ProtocolError,
  readScanResponse,
  type ScannedRow,
  viewIdleMs,
  viewMethods,
} from "#proto";
import type { Context } from "../calls/call.ts";

/** How long the node has to answer before it is asked for the same page again, ms. */
const attemptMs = 1_500;
const pauseMs = 100;

type ViewContext = Pick<Context, "clock" | "logger" | "rpc" | "stats">;

export type ViewPage =
  | { readonly kind: "page"; readonly rows: readonly ScannedRow[]; readonly isLast: boolean }
  /** What was read is of no use alone: another view may show another state. */
  | { readonly kind: "gone"; readonly detail: string };

/** What a shard held at one moment, as a node holds on to it: its rows in the order of their encoded keys. */
export class ShardView {
  readonly #context: ViewContext;
  readonly #node: NodeId;
  readonly #view: number;
  #page = 0;

  constructor(context: ViewContext, node: NodeId, view: number) {
    this.#context = context;
    this.#node = node;
    this.#view = view;
  }

  /** One at a time. `done` is called once, never before it returns. */
  next(done: (page: ViewPage) => void): void {
    const { clock, rpc } = this.#context;
    const body = encodeViewPageRequest({ view: this.#view, page: this.#page });
    const endMs = clock.nowMs() + viewIdleMs / 2;
    const ask = (): void =>
      rpc.call(addressOf(this.#node), viewMethods.next, body, attemptMs, (answer) => {
        if (!answer.ok) {
          if (clock.nowMs() >= endMs) done({ kind: "gone", detail: "the replica stopped responding" });
          else clock.after(pauseMs, ask);
          return;
        }
        done(this.#read(answer.body));
      });
    ask();
  }

  /** Nobody wants the rest. */
  close(): void {
    const body = encodeViewPageRequest({ view: this.#view });
    this.#context.rpc.call(addressOf(this.#node), viewMethods.next, body, attemptMs, () => {});
  }

  #read(body: Uint8Array): ViewPage {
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
