/** The acknowledged writes that an archive lacks after the loss of the whole cluster. @module */
import { setMaxListeners } from "node:events";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Kvorum } from "#client";
import { seededRandom } from "#runtime";
import { Cluster } from "#test/support";
import { type CoreUse, meterCores } from "../../report/cores.ts";
import { formatNumber } from "../../report/table.ts";
import { commandsOf, type HistoryOptions } from "./fixture.ts";

const writesPerSecond = 50;
/** The kill comes up to a second later, so that it meets the follower's interval at a random point. */
const loadMs = 10_000;
/** The rate is taken over this time before the kill, when the restarted nodes are warm. */
const rateMs = 2_000;

export interface Loss {
  /** Acknowledged writes. */
  readonly perSecond: number;
  readonly lost: number;
  /** From the acknowledgement of the oldest lost write to the kill; 0 if none is lost. */
  readonly ageMs: number;
}

/** With the use of the cores during the load. */
export interface MeasuredLoss extends Loss {
  readonly cores: CoreUse;
}

/** When each key's write was acknowledged, in ms. */
type Acknowledged = ReadonlyMap<string, number>;

/** Kills the nodes, NATS and the follower at once, and restores what the archive holds at that moment. */
export async function measureLoss(options: HistoryOptions): Promise<readonly MeasuredLoss[]> {
  const { shards, kills, valueBytes, seed, scope, log } = options;
  const folder = join(options.directory, "history-loss");
  const cluster = await Cluster.startHealthy({ folder, shards, defer: (end) => scope.defer(end) });
  const urls = cluster.clients.map(({ url }) => url);
  const commands = await commandsOf(options, folder, urls);
  const archive = join(folder, "archive");
  const random = seededRandom(`${seed}`);
  const losses: MeasuredLoss[] = [];
  for (let number = 1; number <= kills; number++) {
    const follower = commands.start("follower", ["backup", archive, "--follow", "--keyspace", "default"]);
    const kv = new Kvorum(urls);
    const prefix = `loss-${number}/`;
    // A restore rejects a prefix without keys, and every later one may be lost.
    await commands.untilArchived(archive, (await kv.put(`${prefix}first`, "")).revision);
    const writes = new SteadyWrites(kv, prefix, random.hex(valueBytes / 2));
    const coresSince = meterCores();
    await writes.sendFor(loadMs + random.below(1_000));
    const cores = coresSince();
    follower.assertAlive();
    const killedMs = performance.now();
    await Promise.all([follower.kill(), cluster.killAll()]);
    const acknowledged = await writes.end();
    await cluster.nats.restart();
    for (const member of cluster.members) member.start();
    await cluster.untilHealthy();
    const { admin } = kv;
    const into = `restored-${number}`;
    await admin.createKeyspace({ name: into, shards: 1 });
    await commands.json("restore", archive, "--prefix", prefix, "--into", into);
    const restored = new Set<string>();
    for await (const { key } of kv.keyspace(into).scan({}, { keysOnly: true })) restored.add(key);
    const loss = lossOf(acknowledged, restored, killedMs);
    const figures = `${loss.lost} writes lost, the oldest from ${formatNumber(loss.ageMs)} ms before`;
    log(`kill ${number}/${kills} at ${formatNumber(loss.perSecond)} writes/s: ${figures}`);
    losses.push({ ...loss, cores });
  }
  return losses;
}

/** @throws Error if every write is lost, because the age would then only be the duration of the load */
export function lossOf(acknowledged: Acknowledged, restored: ReadonlySet<string>, killedMs: number): Loss {
  const recent = [...acknowledged.values()].filter((ms) => ms > killedMs - rateMs && ms <= killedMs);
  const lostMs = [...acknowledged].filter(([key]) => !restored.has(key)).map(([, ms]) => ms);
  if (lostMs.length === acknowledged.size) throw new Error("the archive holds no write of the load");
  const oldestMs = lostMs.reduce((oldest, ms) => Math.min(oldest, ms), killedMs);
  return { perSecond: (recent.length * 1_000) / rateMs, lost: lostMs.length, ageMs: killedMs - oldestMs };
}

/** An open loop: writes of new keys start on schedule, however many are in flight. */
class SteadyWrites {
  readonly #put: (key: string) => Promise<unknown>;
  readonly #prefix: string;
  readonly #ending = new AbortController();
  readonly #acknowledged = new Map<string, number>();
  readonly #calls: Promise<unknown>[] = [];

  constructor(kv: Kvorum, prefix: string, value: string) {
    const { signal } = this.#ending;
    setMaxListeners(0, signal);
    this.#put = (key) => kv.put(key, value, { signal });
    this.#prefix = prefix;
  }

  async sendFor(durationMs: number): Promise<void> {
    const startMs = performance.now();
    for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs = performance.now() - startMs) {
      while (this.#calls.length < (elapsedMs * writesPerSecond) / 1_000) {
        const key = `${this.#prefix}${this.#calls.length}`;
        const onAcknowledged = (): void => void this.#acknowledged.set(key, performance.now());
        this.#calls.push(this.#put(key).then(onAcknowledged, () => {}));
      }
      await delay(5);
    }
  }

  /** Aborts the calls in flight, so that none is retried in the restarted cluster. */
  async end(): Promise<Acknowledged> {
    this.#ending.abort();
    await Promise.all(this.#calls);
    return this.#acknowledged;
  }
}
