import { type ByteWriter, encodeScanRequest, kvMethods, readScanResponse } from "#proto";
import type { Attempt, Context } from "../calls/call.ts";
import { ReadingCall, type ReadSpec } from "../calls/replica-read-call.ts";
import type { Failure, PageOutcome } from "../outcome.ts";
import type { KeyspaceRoutes } from "../routes/route-map.ts";
import type { PageWish } from "./scan-merge.ts";

/** How all pages of a scan are read. */
export interface ScanSpec extends ReadSpec {
  readonly reverse: boolean;
  readonly keysOnly: boolean;
}

/** Reads one page of the shard that holds its beginning. */
export class PageCall extends ReadingCall {
  readonly method: number = kvMethods.scan;
  readonly #scan: ScanSpec;
  readonly #wish: PageWish;
  readonly #done: (outcome: PageOutcome) => void;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    scan: ScanSpec,
    wish: PageWish,
    timeoutMs: number,
    done: (outcome: PageOutcome) => void,
  ) {
    super(context, keyspace, wish.start, scan, timeoutMs, 0);
    this.#scan = scan;
    this.#wish = wish;
    this.#done = done;
  }

  /** Nobody wants the page any more. */
  cancel(): void {
    if (!this.finished) this.end();
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    const { reverse, keysOnly } = this.#scan;
    to.bytes(encodeScanRequest({ ...this.requestOf(attempt), ...this.#wish, reverse, keysOnly }));
  }

  protected override take(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const { clockMicros, result } = readScanResponse(message, start, end);
    this.heard(attempt, clockMicros);
    if (result.kind !== "page") return this.refused(attempt, result);
    this.context.hedges.answered();
    this.end();
    this.#done({ ...result, clockMicros, ...this.served(attempt) });
  }

  protected override failed(failure: Failure): void {
    this.#done(failure);
  }
}
