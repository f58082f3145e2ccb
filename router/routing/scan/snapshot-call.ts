import {
  appendReadRequest,
  type ByteWriter,
  type KeyspaceDescriptor,
  readOpenedView,
  viewMethods,
} from "#proto";
import type { Attempt, Context } from "../calls/call.ts";
import { ReadingCall } from "../calls/replica-read-call.ts";
import type { Failure, Served } from "../outcome.ts";
import { originOf } from "../routes/origin.ts";
import type { KeyspaceRoutes } from "../routes/route-map.ts";
import { ShardView } from "./shard-snapshot.ts";

export type ViewOutcome =
  | (Served & {
      readonly kind: "opened";
      readonly keyspace: KeyspaceDescriptor;
      /** The history that the view belongs to: see `originOf`. */
      readonly origin: number;
      /** The shard's clock then: what has come with a later revision is not in it, and all before is. */
      readonly revision: number;
      /** Where the shard ended, encoded; empty: with the keyspace. */
      readonly end: Uint8Array;
      readonly view: Pick<ShardView, "next" | "close">;
    })
  | Failure;

/** Has a replica hold on to what a shard holds now, from an encoded key on. */
export class ViewCall extends ReadingCall {
  readonly method: number = viewMethods.open;
  readonly #done: (outcome: ViewOutcome) => void;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    start: Uint8Array,
    timeoutMs: number,
    bytes: number,
    done: (outcome: ViewOutcome) => void,
  ) {
    super(context, keyspace, start, { consistency: "linearizable" }, timeoutMs, bytes);
    this.#done = done;
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    appendReadRequest(to, this.requestOf(attempt));
  }

  protected override take(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const answer = readOpenedView(message, start, end);
    this.heard(attempt, answer.clockMicros);
    if ("result" in answer) return this.refused(attempt, answer.result);
    this.context.hedges.answered();
    this.end();
    this.#done({
      kind: "opened",
      keyspace: this.keyspace.descriptor,
      origin: originOf(this.context.cache.clusterId, this.keyspace.descriptor),
      revision: answer.clockMicros,
      end: answer.end,
      view: new ShardView(this.context, attempt.node, answer.view),
      ...this.served(attempt),
    });
  }

  protected override failed(failure: Failure): void {
    this.#done(failure);
  }
}
