import {
  appendReadRequest,
  type ByteWriter,
  dumpMethods,
  type KeyspaceDescriptor,
  readOpenedDump,
} from "#proto";
import type { Attempt, Context } from "../../core/calls/call.ts";
import type { InFlightPermit } from "../../core/calls/in-flight.ts";
import { ReplicaReadCall } from "../../core/calls/replica-read-call.ts";
import type { Failure, Served } from "../../core/outcome.ts";
import { originOf } from "../../core/routes/origin.ts";
import type { KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { DumpReader } from "./dump-reader.ts";

export type DumpOutcome =
  | (Served & {
      readonly kind: "opened";
      readonly keyspace: KeyspaceDescriptor;
      /** The history that the dump belongs to: see `originOf`. */
      readonly origin: number;
      /** The shard's clock at the dump, which contains exactly the changes up to this revision. */
      readonly revision: number;
      /** The shard's encoded end key. Empty at the end of the keyspace. */
      readonly end: Uint8Array;
      readonly dump: Pick<DumpReader, "next" | "close">;
    })
  | Failure;

/** Opens a dump on one replica of a shard, starting at an encoded key. */
export class DumpCall extends ReplicaReadCall<DumpOutcome> {
  readonly method: number = dumpMethods.open;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    start: Uint8Array,
    timeoutMs: number,
    permit: InFlightPermit,
    done: (outcome: DumpOutcome) => void,
  ) {
    super(context, keyspace, start, { consistency: "linearizable" }, timeoutMs, permit, done);
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    appendReadRequest(to, this.requestOf(attempt));
  }

  protected override handleResponse(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const response = readOpenedDump(message, start, end);
    this.recordResponse(attempt, response.clockMicros);
    if ("result" in response) return this.onRejection(attempt, response.result);
    this.succeed();
    this.done({
      kind: "opened",
      keyspace: this.keyspace.descriptor,
      origin: originOf(this.context.cache.clusterId, this.keyspace.descriptor),
      revision: response.clockMicros,
      end: response.end,
      dump: new DumpReader(this.context, attempt.node, response.view),
      ...this.served(attempt),
    });
  }
}
