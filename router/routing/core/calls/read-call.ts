import { appendReadRequest, type ByteWriter, kvMethods, readReadResponse } from "#proto";
import type { Failure, ReadOutcome } from "../outcome.ts";
import { encodedIn, type KeyspaceRoutes } from "../routes/route-map.ts";
import type { Attempt, Context } from "./call.ts";
import type { InFlightPermit } from "./in-flight.ts";
import { type ReadSpec, ReplicaReadCall } from "./replica-read-call.ts";

type Success = Exclude<ReadOutcome, Failure>;
type Mutable<T> = { -readonly [K in keyof T]: T[K] };

/** Reads one key. */
export class ReadCall extends ReplicaReadCall<ReadOutcome> {
  readonly method: number = kvMethods.read;
  readonly #userKey: Uint8Array;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    key: Uint8Array,
    spec: ReadSpec,
    timeoutMs: number,
    permit: InFlightPermit,
    done: (outcome: ReadOutcome) => void,
  ) {
    super(context, keyspace, encodedIn(keyspace, key), spec, timeoutMs, permit, done);
    this.#userKey = key;
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    appendReadRequest(to, this.requestOf(attempt));
  }

  protected override handleResponse(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const { clockMicros, result } = readReadResponse(message, start, end);
    this.recordResponse(attempt, clockMicros);
    if (result.kind !== "found" && result.kind !== "absent") return this.onRejection(attempt, result);
    const valueBytes = result.kind === "found" ? result.stored.value.length : 0;
    this.context.traffic.countValue(this.keyspace.descriptor.name, this.#userKey, valueBytes, false);
    const { shard, node: servedBy } = attempt;
    const { attempts } = this;
    const outcome: Mutable<Success> =
      result.kind === "found"
        ? { kind: "found", stored: result.stored, clockMicros, shard, servedBy, attempts }
        : { kind: "absent", clockMicros, shard, servedBy, attempts };
    // A stale read that fell back to linearizable has no staleness.
    if (this.spec.consistency === "stale") outcome.stalenessMs = result.stalenessMs ?? 0;
    this.succeed();
    this.done(outcome);
  }
}
