import { type ApiType, type StoredValue, standbyLoadingText, systemKeyspace } from "#proto";
import { type Clock, Waiters } from "#runtime";
import type { ReadOutcome } from "../outcome.ts";
import { type Procedure, rejection, wait } from "../procedure.ts";
import type { RouteCache } from "../routes/route-cache.ts";

type Position = ApiType<"StandbyPosition">;
type Routes = Pick<RouteCache, "isStandby" | "keyspace">;

/** The timeout of a read of the position. Each request that waits for it keeps its own deadline. */
const readMsMax = 10_000;

export interface GatedRequest {
  readonly keyspace: string;
  /** Whether a standby that is loading serves it. Default: only in the internal keyspace. */
  readonly ignoresLoad?: boolean;
}

/**
 * Rejects the reads of a standby whose data is no state of its source (R82). Only a read of the position that
 * began after a request can admit it. Concurrent requests share one such read.
 */
export class LoadGate {
  readonly #clock: Clock;
  readonly #routes: Routes;
  readonly #readPosition: (timeoutMs: number, done: (outcome: ReadOutcome) => void) => void;
  readonly #waiters: Waiters;
  #readsBegun = 0;
  #readsEnded = 0;
  /** Why the last read of the position admits no request. */
  #reason: string | undefined;

  constructor(
    clock: Clock,
    routes: Routes,
    readPosition: (timeoutMs: number, done: (outcome: ReadOutcome) => void) => void,
  ) {
    this.#clock = clock;
    this.#routes = routes;
    this.#readPosition = readPosition;
    this.#waiters = new Waiters(clock);
  }

  appliesTo({ keyspace, ignoresLoad }: GatedRequest): boolean {
    return this.#routes.isStandby && !(ignoresLoad ?? keyspace === systemKeyspace);
  }

  /** @throws ProcedureFailure if the cluster is a standby that is loading, or whose position is unknown */
  *pass(deadlineMs: number): Procedure {
    if (!this.#routes.isStandby) return;
    for (const needed = this.#readsBegun + 1; this.#readsEnded < needed;) {
      const leftMs = deadlineMs - this.#clock.nowMs();
      if (leftMs < 1) throw rejection("unavailable", unknownText("the deadline has passed"));
      yield* wait((done) => {
        this.#waiters.add(leftMs, done);
        if (this.#readsBegun === this.#readsEnded) this.#read();
      });
    }
    if (this.#reason !== undefined) throw rejection("unavailable", this.#reason);
  }

  #read(): void {
    this.#readsBegun += 1;
    this.#readPosition(readMsMax, (outcome) => {
      this.#readsEnded += 1;
      this.#reason = this.#reasonOf(outcome);
      this.#waiters.release();
    });
  }

  #reasonOf(outcome: ReadOutcome): string | undefined {
    if (outcome.kind === "failed") return unknownText(outcome.detail);
    const isLoading =
      outcome.kind === "found" && positionIn(outcome.stored, this.#routes).phase === "loading";
    return isLoading ? standbyLoadingText : undefined;
  }
}

/** A recovery keeps each shard up to another point, so an earlier position is that of a load's start. */
export function positionIn({ revision, value }: StoredValue, routes: Routes): Position {
  const position = JSON.parse(Buffer.from(value).toString()) as Position;
  const recoveredMicros = routes.keyspace(systemKeyspace)?.descriptor.recoveredMicros ?? 0;
  if (revision >= recoveredMicros || position.phase === "promoted") return position;
  const { time: _, beyond: __, load: ___, ...identity } = position;
  return { ...identity, phase: "loading" };
}

function unknownText(cause: string): string {
  return `this standby cannot read its position in ${systemKeyspace}, so its data may be incomplete: ${cause}`;
}
