import { type ByteWriter, encodeScanRequest, kvMethods, readScanResponse } from "#proto";
import type { Attempt, Context } from "../calls/call.ts";
import { type ReadSpec, ReplicaReadCall } from "../calls/replica-read-call.ts";
import type { Failure, PageOutcome } from "../outcome.ts";
import type { KeyspaceRoutes } from "../routes/route-map.ts";
import type { PageParams } from "./scan-merge.ts";

/** The options that apply to every page of a scan. */
export interface ScanSpec extends ReadSpec {
  readonly reverse: boolean;
  readonly keysOnly: boolean;
}

/** Reads one page from the shard that holds the page's start key. */
export class PageCall extends ReplicaReadCall {
  readonly method: number = kvMethods.scan;
  readonly #scan: ScanSpec;
  readonly #params: PageParams;
  readonly #done: (outcome: PageOutcome) => void;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    scan: ScanSpec,
    params: PageParams,
    timeoutMs: number,
    done: (outcome: PageOutcome) => void,
  ) {
    super(context, keyspace, params.start, scan, timeoutMs, 0);
    this.#scan = scan;
    this.#params = params;
    this.#done = done;
  }

  /** Abandons the call. `done` is not called. */
  cancel(): void {
    if (!this.finished) this.end();
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    const { reverse, keysOnly } = this.#scan;
    to.bytes(encodeScanRequest({ ...this.requestOf(attempt), ...this.#params, reverse, keysOnly }));
  }

  protected override handleResponse(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const { clockMicros, result } = readScanResponse(message, start, end);
    this.recordResponse(attempt, clockMicros);
    if (result.kind !== "page") return this.onRejection(attempt, result);
    this.context.hedges.recordResponse();
    this.end();
    this.#done({ ...result, clockMicros, ...this.served(attempt) });
  }

  protected override onFailed(failure: Failure): void {
    this.#done(failure);
  }
}
