import { type ByteWriter, encodeScanRequest, kvMethods, readScanResponse } from "#proto";
import type { Attempt, Context } from "../../core/calls/call.ts";
import { type ReadSpec, ReplicaReadCall } from "../../core/calls/replica-read-call.ts";
import type { PageOutcome } from "../../core/outcome.ts";
import type { KeyspaceRoutes } from "../../core/routes/route-map.ts";
import type { PageParams } from "./scan-merge.ts";

/** The options that apply to every page of a scan. */
export interface ScanSpec extends ReadSpec {
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  /** The read has waited in a queue (R90). */
  readonly hasWaited?: boolean;
  readonly countOnly?: boolean;
}

/**
 * A page that has waited in a queue is hedged this many times later. Its replica may keep it queued for a
 * second, and a hedge would only read it twice (R42). A silent node gets no such patience, or the router
 * would not notice an outage (R111).
 */
const overloadPatience = 4;

/** Reads one page from the shard that holds the page's start key. */
export class PageCall extends ReplicaReadCall<PageOutcome> {
  readonly method: number = kvMethods.scan;
  readonly #scan: ScanSpec;
  readonly #params: PageParams;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    scan: ScanSpec,
    params: PageParams,
    timeoutMs: number,
    done: (outcome: PageOutcome) => void,
  ) {
    super(context, keyspace, params.start, scan, timeoutMs, context.inFlight.join(0, scan.requester), done);
    this.#scan = scan;
    this.#params = params;
  }

  protected override get retryTimeoutMs(): number {
    const { latest } = this;
    const isQueued = this.#scan.hasWaited === true && latest && this.context.peers.isKnownUp(latest.node);
    return super.retryTimeoutMs * (isQueued ? overloadPatience : 1);
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    const { reverse, keysOnly, countOnly } = this.#scan;
    // A page that holds a place in a queue must not wait for a lock without the router's knowledge (R111).
    const reportsLock = this.#scan.requester !== undefined && !this.hasMetLock;
    const options = { reverse, keysOnly, countOnly, reportsLock };
    const request = Object.assign(this.requestOf(attempt), this.#params, options);
    to.bytes(encodeScanRequest(request));
  }

  protected override handleResponse(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const { clockMicros, result } = readScanResponse(message, start, end);
    this.recordResponse(attempt, clockMicros);
    if (result.kind !== "page") return this.onRejection(attempt, result);
    this.succeed();
    this.done({ clockMicros, ...result, ...this.served(attempt) });
  }
}
