import { keyAfter } from "#proto";
import { type StepLimits, StepTimeout } from "#runtime";
import type { Context, ShardClocks } from "../../core/calls/call.ts";
import type { PageOutcome } from "../../core/outcome.ts";
import { all, type Procedure, run, sleep, wait } from "../../core/procedure.ts";
import type { KeyspaceRoutes, RouteEntry } from "../../core/routes/route-map.ts";
import { PageCall } from "../scan/page-call.ts";

const probesMax = 32;
const probeLimits: StepLimits = { name: "the read of a shard's clock", firstMs: 1_000, maxMs: 9_000 };
/** The pause between two surveys, so that requests with a wrong time cannot keep all shards busy. */
const pauseMs = 250;
const spec = { consistency: "linearizable", reverse: false, keysOnly: true } as const;

/**
 * What this router has seen of the shards' clocks. A shard's clock can run ahead of every wall clock, as
 * after a recovery, and its commit times must still be readable on the other shards (R76).
 */
export class ObservedClocks implements ShardClocks {
  readonly #context: () => Context;
  /** The callers of the next survey; undefined while none runs. */
  #waiting: (() => void)[] | undefined;

  constructor(context: () => Context) {
    this.#context = context;
  }

  hasReached(micros: number): boolean {
    const keyspaces = this.#context().cache.keyspaces();
    return keyspaces.some(({ sorted }) => sorted.some(({ clockMicros }) => clockMicros >= micros));
  }

  survey(done: () => void): void {
    if (this.#waiting !== undefined) this.#waiting.push(done);
    else run(this.#surveys([done]), () => {});
  }

  *#surveys(first: (() => void)[]): Procedure {
    const { cache, clock } = this.#context();
    for (let callers = first; callers.length > 0; callers = this.#waiting) {
      this.#waiting = [];
      const shards = cache
        .keyspaces()
        .flatMap((keyspace) => keyspace.sorted.map((route) => ({ keyspace, route })));
      yield* all(Array.from({ length: probesMax }, () => this.#probe(shards)));
      for (const done of callers) done();
      yield* sleep(clock, pauseMs);
    }
    this.#waiting = undefined;
  }

  /**
   * Every response records its shard's clock in the route. It stops at a failure other than slowness, which
   * bounds a survey of shards that are down, and ends one in a router that closes.
   */
  *#probe(shards: { readonly keyspace: KeyspaceRoutes; readonly route: RouteEntry }[]): Procedure {
    const context = this.#context();
    const timeout = new StepTimeout(context.clock, probeLimits);
    for (let next = shards.pop(); next !== undefined; next = shards.pop()) {
      const { keyspace, route } = next;
      const { start } = route.shard;
      const page = { start, end: keyAfter(start), limit: 1, maxBytes: 1, strict: true };
      const attempt = timeout.begin();
      const outcome = yield* wait<PageOutcome>((done) =>
        new PageCall(context, keyspace, spec, page, attempt.limitMs, done).advance(),
      );
      if (outcome.kind !== "failed") continue;
      const isSlow = outcome.unavailableShard === undefined && attempt.end(false);
      if (!isSlow) return;
      shards.push(next);
    }
  }
}
