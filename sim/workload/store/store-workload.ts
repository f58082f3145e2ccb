import { noBytes, systemKeyspace } from "#proto";
import { type Failure, type Procedure, run, type ScanOutcome } from "#router/routing";
import type { Random } from "#runtime";
import { violationOf } from "../../checker/invariants/serializable-history.ts";
import { appliedOps } from "../../checker/store/history.ts";
import { Violation } from "../../checker/violation.ts";
import { SharedClientSession } from "../client-session.ts";
import { Edits } from "../past/edits.ts";
import { PastWorkload, type PastWorld } from "../past/past-workload.ts";
import { Requests } from "../requests.ts";
import { Bank, Lists, OrderedWriter, Reservations } from "./applications.ts";
import { Leases } from "./leases.ts";
import { scratchKeyspace, textOf } from "./names.ts";
import type { ScenarioName } from "./plan.ts";
import { RandomCalls } from "./random-calls.ts";
import { type Scenario, valueIn } from "./scenario.ts";
import { readSnapshot } from "./snapshot-reader.ts";
import { StoreClient, type StoreContext } from "./store-client.ts";
import { StoreWatchers } from "./store-watchers.ts";

/** The codes with which a valid request may fail: always, and under faults. */
const endedCodes: ReadonlySet<string> = new Set(["no_such_lease", "snapshot_gone"]);
const faultCodes: ReadonlySet<string> = new Set([
  "timeout",
  "unavailable",
  "too_busy",
  "storage_full",
  "contention",
]);

export interface StoreWorkloadOptions
  extends Omit<StoreContext, "requests" | "clientSession" | "count" | "onFailure"> {
  readonly random: Random;
  /** Required if the plan has `past`. */
  readonly world?: PastWorld | undefined;
}

/** Closed-loop clients that run transactions across shards and keyspaces, read snapshots and hold leases. */
export class StoreWorkload {
  /** How often each feature was exercised. */
  readonly counts: Record<string, number> = {};
  readonly watchers: StoreWatchers;
  readonly past: PastWorkload | undefined;
  readonly #context: StoreContext;
  readonly #random: Random;
  readonly #randomCalls = new RandomCalls();
  readonly #leases = new Leases();
  readonly #scenarios: Map<Scenario, number>;
  /** The values that the final reads returned. */
  readonly #final = new Map<string, string | undefined>();
  /** The procedures that are running, with what each is waiting for. */
  readonly #running = new Map<string, string>();
  /**
   * The first failure that no fault explains. It is reported last, because it may only be a symptom of an
   * anomaly.
   */
  #rejection: string | undefined;
  #stopped = false;

  constructor({ random, world, ...shared }: StoreWorkloadOptions) {
    this.#random = random;
    this.#context = {
      ...shared,
      requests: new Requests(shared.clock),
      clientSession: new SharedClientSession(2, { mayCoverAnyKeys: true }),
      count: (what, times = 1) => {
        this.counts[what] = (this.counts[what] ?? 0) + times;
      },
      onFailure: (failure, what) => this.#onFailure(failure, what),
    };
    const all: Readonly<Record<ScenarioName, Scenario>> = {
      randomCalls: this.#randomCalls,
      lists: new Lists(),
      bank: new Bank(),
      reservations: new Reservations(),
      orderedWriter: new OrderedWriter(),
      leases: this.#leases,
    };
    const clients = Object.entries(shared.plan.clients) as [ScenarioName, number][];
    this.#scenarios = new Map(
      clients.filter(([, count]) => count > 0).map(([name, count]) => [all[name], count]),
    );
    const { past } = shared.plan;
    if (past !== undefined && past.editors > 0) this.#scenarios.set(new Edits(past), past.editors);
    this.past =
      past &&
      world &&
      new PastWorkload(past, world, [...this.#scenarios.keys()], {
        context: this.#context,
        random: random.fork("past"),
        isStopped: () => this.#stopped,
        spawn: (name, procedure) => this.#spawn(name, "readers", procedure),
        repeat: (client, act) => this.#repeat(client, act),
      });
    this.watchers = new StoreWatchers([...this.#scenarios.keys()], this.#context, random.fork("watchers"));
  }

  /** Describes the clients that have not finished, or returns undefined if all have. */
  get unfinished(): string | undefined {
    if (this.#running.size === 0) return undefined;
    return [...this.#running].map(([name, state]) => `${name}: ${state}`).join("; ");
  }

  start(): void {
    const { plan } = this.#context;
    const scenarios = [...this.#scenarios.keys()];
    let clients = 0;
    for (const [scenario, count] of this.#scenarios) {
      for (let i = 0; i < count; i++)
        this.#spawn(`t${++clients}`, "writers", (client) => this.#repeat(client, () => scenario.act(client)));
    }
    for (let i = 1; i <= plan.readers; i++)
      this.#spawn(`g${i}`, "readers", (client) =>
        this.#repeat(client, () => this.#randomCalls.observe(client)),
      );
    for (let i = 1; i <= plan.snapshotReaders; i++)
      this.#spawn(`s${i}`, "readers", (client) =>
        this.#repeat(client, () => readSnapshot(client, scenarios)),
      );
    for (const watcher of plan.isWatched ? this.watchers.all : []) watcher.start();
    this.past?.start();
  }

  /** Starts no further action. */
  stop(): void {
    this.#stopped = true;
  }

  /** Reads all keys until that succeeds, and until no key remains that belongs to a lease. */
  startFinalReads(): void {
    for (const [i, scenario] of [...this.#scenarios.keys()].entries())
      this.#spawn(`last-${i + 1}`, "readers", (client) => this.#readFinally(client, scenario));
    if (this.#scenarios.has(this.#leases))
      this.#spawn("last-system", "readers", (client) => this.#awaitNoLease(client));
  }

  /** Describes a committed change that the watchers have not received, if there is one. */
  undelivered(): string | undefined {
    return this.watchers.missing((name) => this.#final.get(name) === undefined);
  }

  /** @throws Violation unless every scenario's history is strictly serializable */
  check(clockErrorMs: number): void {
    this.watchers.recordUnexplained();
    for (const scenario of this.#scenarios.keys()) {
      const verdict = scenario.check(clockErrorMs);
      if (!verdict.ok) throw violationOf({ ...verdict, why: `${scenario.name}: ${verdict.why}` });
    }
    this.past?.check();
    if (this.#rejection !== undefined)
      throw new Violation("valid requests are not rejected", this.#rejection);
  }

  get operations(): number {
    return [...this.#scenarios.keys()].reduce((sum, { operations }) => sum + operations.length, 0);
  }

  #spawn(name: string, role: "writers" | "readers", procedure: (client: StoreClient) => Procedure): void {
    this.#running.set(name, "a request is in flight");
    const client = new StoreClient(
      name,
      this.#random.fork(name),
      this.#context,
      this.#context.plan.statelessShares[role],
    );
    run(procedure(client), () => this.#running.delete(name));
  }

  *#repeat(client: StoreClient, act: () => Procedure): Procedure {
    const { plan, clock } = this.#context;
    const startMs = clock.nowMs();
    if (plan.startsAtOnce === true) yield* act();
    for (;;) {
      const untilBurstMs = plan.burstEveryMs - ((clock.nowMs() - startMs) % plan.burstEveryMs);
      yield* client.sleep(untilBurstMs + client.random.below(plan.jitterMsMax * 1000) / 1000);
      if (this.#stopped) return;
      yield* act();
    }
  }

  *#readFinally(client: StoreClient, scenario: Scenario): Procedure {
    for (; ; yield* client.sleep(300)) {
      const call = scenario.readAll();
      const outcome = yield* client.run(scenario, call);
      const reads = appliedOps({ id: 0, client: client.name, called: client.now(), call, outcome });
      for (const { op, result } of reads) this.#final.set(op.key, valueIn(result));
      const leased = reads.filter(({ result }) => this.#leases.leasedValues.has(valueIn(result) ?? ""));
      if (outcome.kind === "applied" && leased.length === 0) return;
      const keys = leased.map(({ op }) => op.key).join(" ");
      this.#running.set(
        client.name,
        outcome.kind === "applied" ? `${keys} outlived their lease` : outcome.kind,
      );
    }
  }

  /** The internal keyspace holds the leases and their lists of members. */
  *#awaitNoLease(client: StoreClient): Procedure {
    const intent = {
      keyspace: systemKeyspace,
      range: { start: noBytes, end: noBytes },
      consistency: "linearizable",
      reverse: false,
      keysOnly: true,
      limit: 1,
      maxBytes: 1000,
      timeoutMs: this.#context.plan.timeoutMs,
    } as const;
    for (; ; yield* client.sleep(300)) {
      const page = yield* client.send<ScanOutcome>("list leases", ({ router }, done) =>
        router.scan(intent, done),
      );
      if (page?.kind === "failed") this.#running.set(client.name, page.detail);
      if (page?.kind !== "scanned") continue;
      const [left] = page.items;
      if (left === undefined && page.rest === undefined) return;
      this.#running.set(client.name, `${textOf(left?.key ?? noBytes)} remains`);
    }
  }

  #onFailure({ code, detail }: Failure, what: string): void {
    const { plan, count } = this.#context;
    if (code === "contention") count("contention failures");
    if (endedCodes.has(code) || (code === "no_such_keyspace" && detail.includes(scratchKeyspace))) return;
    if (!faultCodes.has(code)) this.#rejection ??= `${what}: ${code}: ${detail}`;
    if (plan.mustProgress) throw new Violation("clients make progress", `${what}: ${code}: ${detail}`);
  }
}
