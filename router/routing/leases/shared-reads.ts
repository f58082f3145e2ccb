import { type StoredValue, systemKeyspace } from "#proto";
import type { Failure, ReadOutcome } from "../outcome.ts";
import { Lanes } from "./lanes.ts";
import {
  Calls,
  isFailure,
  type LeaseBackend,
  type LeaseReads,
  type Procedure,
  ProcedureFailure,
  run,
  wait,
} from "./procedure.ts";

interface Read {
  readonly keyspace: string;
  readonly key: Uint8Array;
  readonly timeoutMs: number;
  readonly done: (outcome: ReadOutcome) => void;
}

interface Listing {
  readonly timeoutMs: number;
  readonly done: (outcome: readonly string[] | Failure) => void;
}

/** Reads in flight to one shard, and to all. The total leaves most of the router's limit to users' requests. */
const perShardMax = 64;
const totalMax = 4_096;

/**
 * The reads of all cleanups and prunings of a router, queued by shard. The reads that start together share one ReadIndex
 * request per shard, and those of an unavailable shard delay no other.
 */
export class SharedReads {
  readonly #backend: LeaseBackend;
  readonly #reads: Lanes<Read>;
  readonly #listings: Lanes<Listing>;
  /** The reads in flight in each lane since whose start no read of the lane has succeeded. */
  readonly #stalled = new Map<string, Set<Read>>();

  constructor(backend: LeaseBackend) {
    this.#backend = backend;
    this.#reads = new Lanes(backend.clock, {
      ...{ perLaneMax: perShardMax, totalMax },
      run: ([read], lane, done) => this.#read(read, lane, done),
    });
    this.#listings = new Lanes(backend.clock, {
      ...{ perLaneMax: 1, totalMax: 1, take: ({ length }) => length },
      run: (listings, _, done) =>
        run(new Calls(backend, listings[0].timeoutMs).keyspaces(), (outcome) => {
          done();
          for (const listing of listings) listing.done(outcome);
        }),
    });
  }

  /** @param timeoutMs - of each read, from when it leaves its queue */
  within(timeoutMs: number): LeaseReads {
    return {
      read: (key, keyspace = systemKeyspace) => this.#queueRead({ keyspace, key, timeoutMs }),
      keyspaces: () => this.#queueListing(timeoutMs),
    };
  }

  *#queueRead(read: Omit<Read, "done">): Procedure<StoredValue | undefined> {
    const lane = this.#backend.shardOf(read);
    const outcome = yield* wait<ReadOutcome>((done) => this.#reads.add(lane, { ...read, done }));
    if (outcome.kind === "failed") throw new ProcedureFailure({ ...outcome, outcome: "not_applied" });
    return outcome.kind === "found" ? outcome.stored : undefined;
  }

  *#queueListing(timeoutMs: number): Procedure<readonly string[]> {
    const outcome = yield* wait<readonly string[] | Failure>((done) =>
      this.#listings.add("", { timeoutMs, done }),
    );
    if (isFailure(outcome)) throw new ProcedureFailure(outcome);
    return outcome;
  }

  #read(read: Read, lane: string, release: () => void): void {
    const { keyspace, key, timeoutMs, done } = read;
    const stalled = this.#stalled.get(lane) ?? new Set();
    this.#stalled.set(lane, stalled.add(read));
    this.#backend.read({ keyspace, key, timeoutMs, consistency: "linearizable" }, (outcome) => {
      // The queue would otherwise wait for one timeout after another.
      const isDown = stalled.delete(read) && outcome.kind === "failed";
      const others = isDown ? this.#reads.takeWaiting(lane) : [];
      if (outcome.kind !== "failed") stalled.clear();
      if (stalled.size === 0 && this.#stalled.get(lane) === stalled) this.#stalled.delete(lane);
      release();
      done(outcome);
      for (const other of others) other.done(outcome);
    });
  }
}
