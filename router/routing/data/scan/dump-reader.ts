import {
  addressOf,
  type Code,
  dumpIdleMs,
  dumpMethods,
  dumpPageRequestCodec,
  type NodeId,
  ProtocolError,
  readScanResponse,
  type ScannedRow,
} from "#proto";
import { type StepLimits, StepTimeout } from "#runtime";
import type { Context } from "../../core/calls/call.ts";

/** Timeout after which the same page is requested again. */
const pageLimits: StepLimits = { name: "a page of the dump", firstMs: 1_500 };
const pauseMs = 100;

type DumpContext = Pick<Context, "clock" | "logger" | "rpc" | "stats">;

export type DumpPage =
  | { readonly kind: "page"; readonly rows: readonly ScannedRow[]; readonly isLast: boolean }
  /** The dump is lost. The pages read so far are useless, because a new dump may show a different state. */
  | { readonly kind: "gone"; readonly code?: Code; readonly detail: string };

/** Reads an open dump page by page, in encoded-key order, from the node that holds it. */
export class DumpReader {
  readonly #context: DumpContext;
  readonly #node: NodeId;
  readonly #view: number;
  readonly #timeout: StepTimeout;
  #page = 0;

  constructor(context: DumpContext, node: NodeId, dump: number) {
    this.#context = context;
    this.#node = node;
    this.#view = dump;
    this.#timeout = new StepTimeout(context.clock, pageLimits);
  }

  /** Reads the next page. Calls must not overlap. `done` is called once, and never synchronously. */
  next(done: (page: DumpPage) => void): void {
    const { clock, rpc } = this.#context;
    const body = dumpPageRequestCodec.encode({ view: this.#view, page: this.#page });
    const endMs = clock.nowMs() + dumpIdleMs / 2;
    const send = (): void => {
      const attempt = this.#timeout.begin(Math.max(pageLimits.firstMs, endMs - clock.nowMs()));
      rpc.call(addressOf(this.#node), dumpMethods.next, body, attempt.limitMs, (response) => {
        attempt.end(response.ok);
        if (!response.ok) {
          const detail = this.#timeout.explain("the replica stopped responding");
          if (clock.nowMs() >= endMs) done({ kind: "gone", detail });
          else clock.after(pauseMs, send);
          return;
        }
        done(this.#read(response.body));
      });
    };
    send();
  }

  /** Releases the dump without reading the remaining pages. */
  close(): void {
    const body = dumpPageRequestCodec.encode({ view: this.#view });
    this.#context.rpc.call(addressOf(this.#node), dumpMethods.next, body, pageLimits.firstMs, () => {});
  }

  #read(body: Uint8Array): DumpPage {
    const { logger, stats } = this.#context;
    try {
      const { result } = readScanResponse(body, 0, body.length);
      if (result.kind !== "page") return { kind: "gone", detail: "the replica released the dump" };
      this.#page += 1;
      return { kind: "page", rows: result.rows, isLast: result.rest === undefined };
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      stats.malformed++;
      logger.warn({ node: this.#node, err: error }, "malformed dump page from a shard");
      return { kind: "gone", detail: "a replica sent a malformed response" };
    }
  }
}
