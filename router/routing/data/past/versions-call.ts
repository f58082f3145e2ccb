import {
  type ByteWriter,
  encodeVersionsRequest,
  readVersionsResponse,
  type ShardReadParams,
  type VersionsRequest,
  type VersionsSlice,
  versionsMethod,
} from "#proto";
import type { Attempt, Context } from "../../core/calls/call.ts";
import type { Requester } from "../../core/calls/in-flight.ts";
import { type ReadSpec, ReplicaReadCall } from "../../core/calls/replica-read-call.ts";
import type { Failure, Served } from "../../core/outcome.ts";
import type { KeyspaceRoutes } from "../../core/routes/route-map.ts";

export type SliceParams = Omit<VersionsRequest, keyof ShardReadParams> & Pick<ReadSpec, "at" | "isFloor">;
export type SliceOutcome = (Served & VersionsSlice) | Failure;

/** Reads one slice of versions from the shard that holds its first key. */
export class VersionsCall extends ReplicaReadCall<SliceOutcome> {
  readonly method: number = versionsMethod;
  readonly #params: SliceParams;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    params: SliceParams,
    timeoutMs: number,
    done: (outcome: SliceOutcome) => void,
    requester?: Requester,
  ) {
    const spec = { consistency: "linearizable", at: params.at, isFloor: params.isFloor } as const;
    super(context, keyspace, params.from.key, spec, timeoutMs, context.inFlight.join(0, requester), done);
    this.#params = params;
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    to.bytes(encodeVersionsRequest({ ...this.#params, ...this.requestOf(attempt) }));
  }

  protected override handleResponse(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const { clockMicros, result } = readVersionsResponse(message, start, end);
    this.recordResponse(attempt, clockMicros);
    if (result.kind !== "versions") return this.onRejection(attempt, result);
    this.succeed();
    this.done({ ...result, ...this.served(attempt) });
  }
}
