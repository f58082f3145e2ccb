import { appendReadRequest, type ByteWriter, kvMethods, readReadResponse } from "#proto";
import type { Failure, ReadOutcome } from "../outcome.ts";
import { encodedIn, type KeyspaceRoutes } from "../routes/route-map.ts";
import type { Attempt, Context } from "./call.ts";
import { ReadingCall, type ReadSpec } from "./replica-read-call.ts";

type Answer = Exclude<ReadOutcome, Failure>;
type Mutable<T> = { -readonly [K in keyof T]: T[K] };

/** One read of one key. */
export class ReadCall extends ReadingCall {
  readonly method: number = kvMethods.read;
  readonly #done: (outcome: ReadOutcome) => void;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    key: Uint8Array,
    spec: ReadSpec,
    timeoutMs: number,
    bytes: number,
    done: (outcome: ReadOutcome) => void,
  ) {
    super(context, keyspace, encodedIn(keyspace, key), spec, timeoutMs, bytes);
    this.#done = done;
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    appendReadRequest(to, this.requestOf(attempt));
  }

  protected override take(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const { clockMicros, result } = readReadResponse(message, start, end);
    this.heard(attempt, clockMicros);
    if (result.kind !== "found" && result.kind !== "absent") return this.refused(attempt, result);
    this.context.hedges.answered();
    const { shard, node: servedBy } = attempt;
    const { attempts } = this;
    const outcome: Mutable<Answer> =
      result.kind === "found"
        ? { kind: "found", stored: result.stored, shard, servedBy, attempts }
        : { kind: "absent", shard, servedBy, attempts };
    // A stale read that was served as linearizable is as fresh as can be.
    if (this.spec.consistency === "stale") outcome.stalenessMs = result.stalenessMs ?? 0;
    this.end();
    this.#done(outcome);
  }

  protected override failed(failure: Failure): void {
    this.#done(failure);
  }
}
