/**
 * R90: bursts of scans wait in a queue, and ranges are counted and deleted in slices while transactions lock
 * their keys, under splits, merges and failovers.
 * @module
 */
import { commandTag, emptyTxn, latin1Of, noBytes, operationTags, type TxnOp } from "#proto";
import type { Entry } from "#raft/core";
import type { TakeOver } from "#raft/host";
import type {
  CountIntent,
  CountOutcome,
  RangeDeleteOutcome,
  ScanIntent,
  ScanOutcome,
  TxnOutcome,
  TxnRequest,
} from "#router/routing";
import type { Random } from "#runtime";
import { decodeEntry, ShardStateMachine } from "#shard";
import type { OverlayBatch } from "#storage";
import { Violation } from "../checker/violation.ts";
import { shadow } from "../mutants/mutant.ts";
import { MachineWrapper } from "../probes/machine-wrapper.ts";
import { pickOne, pickSome } from "../workload/choices.ts";
import { keyOf } from "../workload/router-calls.ts";
import { basePlan, withFailovers } from "./plan.ts";
import type { Focus, FocusedRun } from "./run.ts";

const shards = 3;
const timeoutMs = 1_000;
const burstScans = 20;
/** The scans that an idle router starts at once. */
const startedMax = 3;

export const largeRanges: Focus = {
  name: "large-ranges",
  plan: (seed) => {
    const base = basePlan(seed, { shards, statelessRouters: 1, faultMs: 1500 });
    return withFailovers(base, shards, ["reshape", "routerCrash"]);
  },
  phases,
  mutants: [
    {
      name: "scans-start-at-once",
      about: "R90: a router starts every scan when it arrives",
      node: ({ router: { largeReads } }) => {
        const permit = {
          hasWaited: false,
          beginWait: () => true,
          countPage() {},
          countValue() {},
          countFailure() {},
          release() {},
        };
        largeReads.admit = (read) => read.start(permit, read.timeoutMs);
      },
    },
    {
      name: "waiting-scan-forgotten",
      about: "R90: a scan that has waited too long is dropped without a response",
      node: ({ router: { largeReads } }) => {
        const admit = largeReads.admit.bind(largeReads);
        largeReads.admit = (read) => admit({ ...read, reject: () => {} });
      },
    },
    {
      name: "slice-ignores-locks",
      about: "R44, R45: a slice of a range delete passes the keys that a transaction is about to write",
      machine: (machine) => (machine instanceof ShardStateMachine ? new SlicesSeeNoLocks(machine) : machine),
    },
    {
      name: "count-repeats-a-slot",
      about: "R90: a count that has stopped inside a slot continues at the slot's first key",
      node: ({ router }) => {
        const count = router.count.bind(router);
        router.count = (intent, done) => {
          const parts = intent.parts?.map((part) => ({ ...part, from: noBytes }));
          // A short round would stop at the same key again, and the count would never end.
          const isInSlot = intent.parts?.some(({ from }) => from.length > 0) === true;
          count(isInSlot ? { ...intent, parts, limit: 100_000 } : intent, done);
        };
      },
    },
  ],
};

class SlicesSeeNoLocks extends MachineWrapper {
  readonly #shard: ShardStateMachine;

  constructor(shard: ShardStateMachine) {
    super(shard);
    this.#shard = shard;
  }

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    const { locks } = this.#shard.transactions;
    const isSlices = decodeEntry(entry.data).commands.every((one) => commandTag(one) === operationTags.slice);
    const shadows = isSlices
      ? [shadow(locks, "size", () => 0), shadow(locks, "holders", () => new Set())]
      : [];
    const results = super.apply(entry, tx, takeOver);
    for (const restore of shadows) restore();
    return results;
  }
}

async function phases(run: FocusedRun): Promise<void> {
  await run.form();
  const random = run.world.random.fork("ranges");
  await run.complete("a burst of scans ends", 5_000, () => scanInBurst(run, random));
  let rounds = 0;
  const round = (own: Random): Promise<true | undefined> => new Round(run, own, ++rounds).play();
  run.startClients("deleters", 2, 20, async (own) => void (await round(own)));
  await run.injectFaults();
  await run.heal();
  await run.complete("a range can be deleted", 15_000, () => round(random));
}

function scanOf(start: string, end: string): ScanIntent {
  const page = { consistency: "linearizable", reverse: false, keysOnly: true, limit: 100 } as const;
  return {
    keyspace: "default",
    range: { start: keyOf(start), end: keyOf(end) },
    maxBytes: 2 ** 20,
    timeoutMs,
    ...page,
  };
}

/** The last scan of the burst has no time to wait. */
function scanInBurst(run: FocusedRun, random: Random): Promise<true | undefined> {
  return run.send<true>(
    run.pick(random, run.cluster.nodes),
    "a burst of scans",
    timeoutMs,
    ({ router }, done) => {
      const attemptsBefore = router.stats.attempts;
      let open = burstScans;
      for (let i = 1; i <= burstScans; i++)
        router.scan({ ...scanOf("", ""), ...(i === burstScans && { timeoutMs: 0.01 }) }, (outcome) => {
          if (outcome.kind === "failed" && outcome.code === "too_busy") run.count("scans rejected unread");
          if (--open === 0) done(true);
        });
      const pages = router.stats.attempts - attemptsBefore;
      if (pages > startedMax * shards)
        run.fail(
          new Violation(
            "large reads wait in a queue",
            `a burst of scans has requested ${pages} pages at once`,
          ),
        );
    },
  );
}

/** Fills a range of its own, counts and deletes it, and checks what remains. */
class Round {
  readonly #run: FocusedRun;
  readonly #random: Random;
  readonly #name: string;
  readonly #keys: readonly string[];
  #isDeleting = true;

  constructor(run: FocusedRun, random: Random, number: number) {
    this.#run = run;
    this.#random = random;
    this.#name = `${pickOne(random, [..."5Ms"])}${number}-`;
    this.#keys = Array.from({ length: 3 + random.below(10) }, (_, i) => `${this.#name}k${i}`);
  }

  /** @returns undefined if a fault has ended the round before its checks */
  async play(): Promise<true | undefined> {
    const [run, name, keys] = [this.#run, this.#name, this.#keys];
    const neighbours = [`${name}j`, `${name}l`];
    if ((await this.#execute({ ...emptyTxn, then: [...neighbours, ...keys].map(putOf) }))?.kind !== "applied")
      return undefined;
    // A count waits for the locks of the keys' creation, which most deletes should meet.
    const counted = this.#random.chance(0.3) ? this.#count() : Promise.resolve();
    const [count] = await Promise.all([counted.then(() => this.#delete()), this.#rewrite()]);
    if (count === undefined) return undefined;
    if (count.isExact && count.deleted !== keys.length)
      throw new Violation("a range delete counts its keys", `${name}: ${count.deleted} of ${keys.length}`);
    const left = await run.send<ScanOutcome>(
      this.#endpoint(),
      `scan ${name}`,
      timeoutMs,
      ({ router }, done) => router.scan(scanOf(name, `${name}z`), done),
    );
    if (left?.kind !== "scanned" || left.rest !== undefined) return undefined;
    const found = left.items.map(({ key }) => latin1Of(key));
    if (`${found}` !== `${neighbours}`)
      throw new Violation("a range delete removes exactly its range", `${name}: ${found} remain`);
    run.count(count.isExact ? "ranges deleted" : "ranges deleted after an unknown outcome");
    return true;
  }

  /** Counts in short rounds, through any routers. The keys may still be locked by their creation (R87). */
  async #count(): Promise<void> {
    const [run, name, { length }] = [this.#run, this.#name, this.#keys];
    const limit = pickOne(this.#random, [3, 30, 1_000]);
    let parts: CountIntent["parts"];
    let count = 0;
    while (parts?.length !== 0) {
      const intent = { ...scanOf(`${name}k`, `${name}l`), parts, limit };
      const round = await run.send<CountOutcome>(
        this.#endpoint(),
        `count ${name}`,
        timeoutMs,
        ({ router }, done) => router.count(intent, done),
      );
      if (round?.kind !== "counted") return;
      [parts, count] = [round.rest, count + round.count];
    }
    if (count !== length) throw new Violation("a count has each key once", `${name}: ${count} of ${length}`);
    run.count("ranges counted");
  }

  /** Follows the cursor through short pages. With a position, even the first page begins with slices. */
  async #delete(): Promise<{ deleted: number; isExact: boolean } | undefined> {
    const [run, random] = [this.#run, this.#random];
    const count = { deleted: 0, isExact: true };
    let range = { start: keyOf(`${this.#name}k`), end: keyOf(`${this.#name}l`) };
    let from: Uint8Array | undefined = random.chance(0.5) ? noBytes : undefined;
    for (let pages = 0; pages < 30 && this.#isDeleting; pages++) {
      const pageMs = pickOne(random, [60, 200, timeoutMs]);
      const intent = {
        keyspace: "default",
        range,
        from,
        timeoutMs: pageMs,
        sliceKeys: pickOne(random, [1, 3, 20]),
      };
      const page = await run.send<RangeDeleteOutcome>(
        this.#endpoint(),
        `delete ${this.#name}`,
        pageMs,
        ({ router }, done) => router.deleteRange(intent, done),
      );
      if (page?.kind !== "range_deleted") {
        count.isExact &&= page?.outcome === "not_applied";
        continue;
      }
      count.deleted += page.deleted;
      if (page.rest === undefined) {
        this.#isDeleting = false;
        return count;
      }
      run.count(page.from === undefined ? "pages that end at a key" : "pages that end at a position");
      [range, from] = [{ ...range, start: page.rest }, page.from];
    }
    this.#isDeleting = false;
    return undefined;
  }

  /** Locks keys of the range. It writes only those that exist, so it brings none back. */
  async #rewrite(): Promise<void> {
    while (this.#isDeleting) {
      const keys = pickSome(this.#random, this.#keys, 2);
      const exist = keys.map((key) => ({ kind: "exists", key: keyOf(key), exists: true }) as const);
      const outcome = await this.#execute({ ...emptyTxn, if: exist, then: keys.map(putOf) });
      if (outcome?.kind === "applied" && outcome.succeeded) this.#run.count("keys rewritten during a delete");
      await this.#run.sleep(1 + this.#random.below(10));
    }
  }

  /** The response may precede the finish, so the keys can still be locked. */
  #execute(txn: TxnRequest): Promise<TxnOutcome | undefined> {
    return this.#run.send<TxnOutcome>(
      this.#endpoint(),
      `write ${this.#name}`,
      timeoutMs,
      ({ router }, done) => router.execute({ keyspace: "default", txn, timeoutMs, omitsResults: true }, done),
    );
  }

  #endpoint(): FocusedRun["cluster"]["endpoints"][number] {
    return this.#run.pick(this.#random, this.#run.cluster.endpoints);
  }
}

function putOf(key: string): TxnOp {
  return { kind: "put", key: keyOf(key), value: noBytes, contentType: "" };
}
