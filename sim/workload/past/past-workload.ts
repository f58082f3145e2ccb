import type { AdminOutcome, Procedure } from "#router/routing";
import type { Random } from "#runtime";
import { entryOf } from "../../checker/entry-of.ts";
import { checkFeeds } from "../../checker/past/feeds.ts";
import type { Row } from "../../checker/past/ledger.ts";
import { checkListing, checkPastRead } from "../../checker/past/past-reads.ts";
import type { Recorder } from "../../checker/past/recorder.ts";
import { checkUndo, type Undo } from "../../checker/past/undos.ts";
import { Violation } from "../../checker/violation.ts";
import { pickSome } from "../choices.ts";
import type { Scenario } from "../store/scenario.ts";
import type { StoreClient, StoreContext } from "../store/store-client.ts";
import { FeedConsumer } from "./feed-consumer.ts";
import { type PastContext, PastReader } from "./past-reader.ts";
import type { FeedPlan, PastPlan } from "./plan.ts";
import { runUndo } from "./undoer.ts";

export interface PastWorld extends Pick<PastContext, "wallMicrosMax"> {
  readonly recorder: Recorder;
}

/** The store workload's means of running clients. */
export interface Clients {
  readonly context: StoreContext;
  readonly random: Random;
  isStopped(): boolean;
  spawn(name: string, procedure: (client: StoreClient) => Procedure): void;
  /** Runs `act` in every burst. */
  repeat(client: StoreClient, act: () => Procedure): Procedure;
}

/**
 * Switches key history, reads the past of all scenarios' keys, follows feeds and undoes edits (R75 to R79).
 */
export class PastWorkload {
  readonly #context: PastContext;
  readonly #scenarios: readonly Scenario[];
  readonly #clients: Clients;
  readonly #reader: PastReader;
  readonly #feeds: FeedConsumer[] = [];
  readonly #undos: Undo[] = [];
  /** The time that the feeds must reach after the faults. */
  #finalMicros: number | undefined;

  constructor(plan: PastPlan, world: PastWorld, scenarios: readonly Scenario[], clients: Clients) {
    const { ledger, windows } = world.recorder;
    const names = scenarios.flatMap(({ keys }) => keys);
    this.#context = { plan, ledger, windows, names, wallMicrosMax: world.wallMicrosMax };
    this.#scenarios = scenarios;
    this.#clients = clients;
    this.#reader = new PastReader(this.#context);
  }

  start(): void {
    const { plan } = this.#context;
    const [clients, reader] = [this.#clients, this.#reader];
    const spawn = (name: string, count: number, act: (client: StoreClient) => Procedure): void => {
      for (let i = 1; i <= count; i++)
        clients.spawn(`${name}${i}`, (client) => clients.repeat(client, () => act(client)));
    };
    spawn("p", plan.readers, (client) => reader.read(client, reader.chooseTime(client)));
    spawn("h", plan.listers, (client) => reader.list(client));
    spawn("u", Number(plan.hasUndo), (client) => this.#undo(client));
    for (const name of plan.keyspaces)
      clients.spawn(`operator of ${name}`, (client) => this.#switch(client, name));
    for (const feed of plan.feeds) this.#follow(feed, 4 * clients.context.plan.burstEveryMs);
  }

  #follow(plan: FeedPlan, delayMsMax: number): void {
    const { context, random, spawn } = this.#clients;
    const name = `f${this.#feeds.length + 1}`;
    const { ledger } = this.#context;
    const feed = new FeedConsumer(name, plan, random.fork(name), { ...context, ledger });
    this.#feeds.push(feed);
    feed.start(delayMsMax);
    if (plan.base === "dump") spawn(`dump of ${name}`, (client) => feed.dump(client));
  }

  /** Reads the latest time, and some earlier ones again, until that succeeds or the time is compacted. */
  startFinalReads(): void {
    const { plan, ledger, windows, wallMicrosMax } = this.#context;
    const reader = this.#reader;
    this.#clients.spawn("last-past", function* (client) {
      const earlier = [...new Set(reader.reads.map(({ micros }) => micros))];
      for (const micros of [ledger.clockMicros, ...pickSome(client.random, earlier, 2)]) {
        for (const keyspace of plan.keyspaces) {
          const mustSucceed = (): boolean => micros >= windows.latestStart(keyspace, wallMicrosMax());
          while (!(yield* reader.scan(client, keyspace, micros)) && mustSucceed()) yield* client.sleep(300);
        }
      }
    });
  }

  /**
   * Stops the feeds once they have every change that was committed before the first call.
   * @returns what they lack until then
   */
  stopFeeds(): string | undefined {
    this.#finalMicros ??= this.#context.ledger.transactions.at(-1)?.micros ?? 0;
    const micros = this.#finalMicros;
    for (const feed of this.#feeds) {
      feed.disableBackpressure();
      feed.stopMoving();
    }
    const lag = this.#feeds.map((feed) => feed.lagBehind(micros)).find((found) => found !== undefined);
    if (lag === undefined) for (const feed of this.#feeds) feed.stop();
    return lag;
  }

  /** @throws Violation */
  check(): void {
    const { ledger } = this.#context;
    const { count } = this.#clients.context;
    const states = new Map<number, Map<string, Row | undefined>>();
    for (const read of this.#reader.reads) {
      checkPastRead(ledger, read);
      const state = entryOf(states, read.micros, () => new Map());
      for (const [name, row] of read.rows) {
        if (state.has(name)) count("keys read again at the same time");
        state.set(name, row);
      }
    }
    for (const [micros, state] of states) {
      const whole = this.#scenarios.filter(({ keys }) => keys.every((name) => state.has(name)));
      checkState(whole, micros, (name) => state.get(name));
    }
    for (const { micros } of ledger.transactions)
      checkState(this.#scenarios, micros, (name) => ledger.rowAt(name, micros));
    for (const listing of this.#reader.listings) checkListing(ledger, listing);
    checkFeeds(ledger, this.#feeds);
    for (const undo of this.#undos) count("keys written by undos", checkUndo(ledger, undo));
  }

  *#undo(client: StoreClient): Procedure {
    if (client.random.chance(0.6)) this.#undos.push(yield* runUndo(client, this.#context));
  }

  *#switch(client: StoreClient, name: string): Procedure {
    const { startsOn, switchesAtMs, keepMs } = this.#context.plan;
    const { clock, plan, count } = client.context;
    const startMs = clock.nowMs();
    for (const [i, atMs] of switchesAtMs.entries()) {
      yield* client.sleep(Math.max(0, startMs + atMs - clock.nowMs()));
      const isOn = startsOn === (i % 2 === 1);
      const request = { operation: "keyspaces.patch", parameters: { name, history_ms: isOn ? keepMs : 0 } };
      for (; !this.#clients.isStopped(); yield* client.sleep(50)) {
        const outcome = yield* client.send<AdminOutcome>(`switch history of ${name}`, ({ router }, done) =>
          router.admin(request, plan.timeoutMs, done),
        );
        if (outcome?.kind !== "ok") continue;
        count(`history switched ${isOn ? "on" : "off"} under load`);
        break;
      }
    }
  }
}

function checkState(
  scenarios: readonly Scenario[],
  micros: number,
  rowOf: (name: string) => Row | undefined,
): void {
  for (const scenario of scenarios) {
    const flaw = scenario.flawAtTime(scenario.keys.map((name) => rowOf(name)?.value));
    if (flaw !== undefined)
      throw new Violation("every time is a serializable state", `${scenario.name} at ${micros}: ${flaw}`);
  }
}
