import { emptyTxn, latin1Of } from "#proto";
import type { ReadOutcome, TxnOutcome } from "#router/routing";
import type { Random } from "#runtime";
import { Violation } from "../../checker/violation.ts";
import type { SimNode } from "../../cluster/sim-node.ts";
import { pickOne, pickSome } from "../../workload/choices.ts";
import { keyOf } from "../../workload/router-calls.ts";
import type { FocusedRun } from "../run.ts";
import { StampCheck } from "./stamps.ts";
import { counters, identities, timeoutMs, Writers } from "./writers.ts";

const hourMicros = 3_600_000_000;
export const historyMs = 3_600_000;
/** Every process follows a step of all clocks within this time, even if a poll is lost. */
const followMs = 1_200;

export const faultKinds = [
  "a minority steps",
  "one starts wrong",
  "all start, one of them wrong",
  "all step",
  "all start wrong",
  "all wake",
  "the largest host steps",
] as const;

/** Clocks that are wrong for a moment. */
export interface Episode {
  readonly kind: (typeof faultKinds)[number];
  readonly direction: 1 | -1;
  readonly size: "hours" | "months";
}

export interface Script {
  /** The clocks are ahead from the cluster's first start, so no node knows of a step. */
  readonly beginsAhead: boolean;
  /** `idempotency_keep_per_shard` is so small that records are evicted. */
  readonly evicts: boolean;
  readonly episodes: readonly Episode[];
}

export function drawScript(random: Random): Script {
  const episodes = Array.from({ length: pickOne(random, [1, 1, 2]) }, () => ({
    kind: pickOne(random, [...faultKinds, "all step"] as const),
    direction: pickOne(random, [1, 1, -1] as const),
    size: pickOne(random, ["hours", "months"] as const),
  }));
  return { beginsAhead: random.chance(0.25), evicts: random.chance(0.6), episodes };
}

/** Plays a script. After each correction, writes must work and the past must be readable. */
export class ClockPhases {
  readonly #run: FocusedRun;
  readonly #script: Script;
  readonly #random: Random;
  readonly #stamps: StampCheck;
  readonly #writers: Writers;
  /** The revision of each value of the key `past`. */
  readonly #revisions: number[] = [];
  #steps = 0;

  constructor(run: FocusedRun, script: Script) {
    this.#run = run;
    this.#script = script;
    this.#random = run.world.random.fork("clocks");
    this.#stamps = new StampCheck(run);
    this.#writers = new Writers(run, !script.evicts);
  }

  async play(): Promise<void> {
    const run = this.#run;
    const { beginsAhead, evicts, episodes } = this.#script;
    const leadMicros = beginsAhead ? this.#drawStep({ direction: 1, size: "hours" }) : 0;
    this.#stamps.allowed = [leadMicros];
    this.#jump(this.#processes, leadMicros);
    await run.form();
    await this.#request("keyspaces.patch", { name: "default", history_ms: historyMs });
    if (evicts) await this.#request("config.set", { changes: { idempotency_keep_per_shard: 40 } });
    run.startClients("writers", 2, 120, (random) => this.#writers.act(random));
    await this.#checkPast();
    await this.#evict();
    if (beginsAhead) {
      run.count("clocks that were ahead from the first start");
      await this.#correctAll(leadMicros);
      await this.#check();
    }
    for (const episode of episodes) {
      run.count(`${episode.kind}, ${episode.direction > 0 ? "ahead" : "behind"}`);
      await this.#playEpisode(episode);
      await this.#check();
    }
    await run.heal();
  }

  get #processes(): readonly Pick<SimNode, "jumpWall" | "pause" | "resume">[] {
    return [...this.#run.cluster.nodes, ...this.#run.cluster.routers];
  }

  /** No two steps lead to one time, at which a key without a record would be accepted again (ADR 101). */
  #drawStep({ direction, size }: Pick<Episode, "direction" | "size">): number {
    this.#steps += 1;
    const hours = size === "hours" ? 2 + this.#random.below(8) : 24 * (30 + this.#random.below(60));
    return direction * (hours + this.#steps / 4) * hourMicros;
  }

  #jump(processes: readonly { jumpWall(micros: number): void }[], micros: number): void {
    if (micros !== 0) this.#run.note(`FAULT ${processes.length} clocks step by ${micros / hourMicros} h`);
    for (const process of processes) process.jumpWall(micros);
  }

  async #playEpisode(episode: Episode): Promise<void> {
    const run = this.#run;
    const { cluster } = run;
    const { kind } = episode;
    const micros = this.#drawStep(episode);
    if (kind === "all wake") return this.#wakeAll(Math.abs(micros));
    const isAll = kind === "all step" || kind === "all start wrong";
    const leader =
      cluster.leaderOf(pickOne(this.#random, cluster.groups)) ?? pickOne(this.#random, cluster.nodes);
    const host = kind === "the largest host steps" ? cluster.nodes[0]?.host : leader.host;
    const others = cluster.nodes.filter((node) => node.host !== host);
    const hosts = new Set(cluster.nodes.map((node) => node.host)).size;
    const minority = [
      ...cluster.nodes.filter((node) => node.host === host),
      ...pickSome(this.#random, others, kind === "a minority steps" ? (hosts - 3) / 2 : 0),
    ];
    const wrong = isAll ? this.#processes : [...minority, ...cluster.routers];
    const restarted =
      kind === "one starts wrong" ? minority : kind.startsWith("all start") ? cluster.nodes : [];
    if (isAll) this.#stamps.allowed = [0, micros];
    for (const node of restarted) node.kill({ keep: "all" });
    if (restarted.length > 0) for (const router of cluster.routers) router.kill();
    this.#jump(wrong, micros);
    if (kind === "all start, one of them wrong")
      for (const { name } of minority) this.#stamps.unheard.add(name);
    // Placement marks neither of two clocks that disagree, so the last of three nodes starts late.
    const late = this.#stamps.unheard.size > 0 ? others.at(-1) : undefined;
    for (const process of [...restarted, ...cluster.routers]) if (process !== late) process.start();
    if (late !== undefined) await run.advance(2_000);
    this.#stamps.unheard.clear();
    await run.advance(600);
    late?.start();
    await run.advance(600);
    if (restarted.length > 0) await run.untilReady("the nodes restart");
    if (!isAll) {
      await this.#check();
      return this.#jump(wrong, -micros);
    }
    await this.#evict();
    await this.#correctAll(micros);
    await this.#evict();
  }

  /**
   * Suspends all processes, as on a laptop: the monotonic clocks miss most of the pause. The writes that wait
   * in their sockets must get the time after it (R112).
   */
  async #wakeAll(micros: number): Promise<void> {
    const run = this.#run;
    const { endpoints } = run.cluster;
    const wakeMs = Math.floor((run.world.clock.wallMicros() + micros) / 1_000);
    this.#stamps.allowed = [0, micros];
    for (const process of this.#processes) process.pause();
    const writes = endpoints.flatMap((endpoint) =>
      counters.map((key) => this.#writers.writeAt(wakeMs, endpoint, key, this.#random)),
    );
    await run.advance(20 + this.#random.below(100));
    this.#jump(this.#processes, micros);
    for (const process of pickSome(this.#random, this.#processes, this.#processes.length)) {
      process.resume();
      await run.advance(this.#random.below(20));
    }
    for (const outcome of await run.complete("the waiting writes end", 10_000, () => Promise.all(writes))) {
      const isJudgedEarly = outcome?.kind === "failed" && outcome.code === "bad_parameter";
      if (isJudgedEarly) throw new Violation("no time in doubt is used", `${outcome.detail} (R112)`);
      if (outcome?.kind === "applied") run.count("writes that waited through a suspend");
    }
    await this.#correctAll(micros);
  }

  /** Corrects the clocks one after another. */
  async #correctAll(micros: number): Promise<void> {
    this.#stamps.allowed = [0, micros];
    for (const process of pickSome(this.#random, this.#processes, this.#processes.length)) {
      this.#jump([process], -micros);
      await this.#run.advance(this.#random.below(100));
    }
    await this.#run.advance(followMs);
    this.#stamps.allowed = [0];
  }

  /** Writes enough records for a sweep in the shard of one key. */
  async #evict(): Promise<void> {
    if (!this.#script.evicts) return;
    for (const length of [35, 35]) {
      await this.#run.complete("records are evicted", 30_000, () =>
        Promise.all(Array.from({ length }, () => this.#writers.writeNew(this.#random, "UUIDv7", "a"))),
      );
      // A window of records that is shorter than the skew would reject new keys.
      await this.#run.advance(200);
    }
  }

  async #request(operation: string, parameters: Record<string, unknown>): Promise<void> {
    const run = this.#run;
    await run.complete(operation, 10_000, () =>
      run.wait<true>((done) => run.cluster.admin.insist(operation, parameters, () => done(true))),
    );
  }

  async #check(): Promise<void> {
    const run = this.#run;
    for (const identity of identities) {
      for (const key of counters.slice(0, 2)) {
        const write = () => this.#writers.writeNew(this.#random, identity, key);
        await this.#succeed(`a new write with a ${identity}`, write);
      }
    }
    await this.#succeed("the grant of a lease", () => {
      const intent = { ttlMs: 5_000, id: this.#writers.uuid(this.#random), timeoutMs };
      return run.send<{ kind: string }>(this.#endpoint, "grant", timeoutMs, ({ services }, done) =>
        services.leases.grant(intent, done),
      );
    });
    await this.#checkPast();
  }

  get #endpoint() {
    return this.#run.pick(this.#random, this.#run.cluster.endpoints);
  }

  /** Adds a value to the key `past`, and reads all of its values at their revisions. */
  async #checkPast(): Promise<void> {
    const run = this.#run;
    const key = keyOf("past");
    const put = { kind: "put", key, value: keyOf(`${this.#revisions.length}`), contentType: "" } as const;
    const written = await this.#succeed("a put", () =>
      run.send<TxnOutcome>(this.#endpoint, "put past", timeoutMs, ({ router }, done) =>
        router.execute({ keyspace: "default", txn: { ...emptyTxn, then: [put] }, timeoutMs }, done),
      ),
    );
    const [result] = written.kind === "applied" ? written.results : [];
    this.#revisions.push(result?.kind === "put" ? result.revision : 0);
    for (const [value, at] of this.#revisions.entries()) {
      const read = await this.#succeed(`a read at revision ${at}`, () =>
        run.send<ReadOutcome>(this.#endpoint, `get past at ${at}`, timeoutMs, ({ router }, done) =>
          router.read({ keyspace: "default", key, consistency: "linearizable", at, timeoutMs }, done),
        ),
      );
      if (read.kind !== "found" || latin1Of(read.stored.value) !== `${value}`)
        throw new Violation("a step deletes no history", `revision ${at} has lost the value ${value} (R113)`);
    }
  }

  /** Repeats a call while the cluster is unavailable. Any other failure is a violation. */
  #succeed<T extends { readonly kind: string; readonly code?: string }>(
    what: string,
    call: () => Promise<T | undefined>,
  ): Promise<T> {
    return this.#run.complete(what, 20_000, async () => {
      const outcome = await call();
      if (outcome?.kind !== "failed") return outcome;
      if (outcome.code === "unavailable" || outcome.code === "timeout") return undefined;
      throw new Violation(
        "calls work once most clocks are right",
        `${what}: ${JSON.stringify(outcome)} (R113)`,
      );
    });
  }
}
