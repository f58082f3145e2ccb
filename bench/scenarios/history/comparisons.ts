/** The rows that compare two kinds of calls in alternating turns. @module */
import { resolve } from "node:path";
import { Kvorum } from "#client";
import { buildRelease } from "#test/support";
import { writeAll } from "../../load/bulk.ts";
import { keyName } from "../../load/requests.ts";
import { formatNumber } from "../../report/table.ts";
import { type Calls, type HistoryOptions, Subject, type Turn } from "./fixture.ts";

/** The last release without commit times. */
const release = "8f93904";
export const inFlight = 64;
/** Short, so that the machine drifts little within a pair of turns. */
export const turnMs = 750;

export interface Comparison {
  readonly name: string;
  /** The turns with the same index were taken back to back. */
  readonly ours: readonly Turn[];
  readonly theirs: readonly Turn[];
}

type Side = readonly [Pick<Subject, "turn">, Calls];

interface Pairing {
  readonly name: string;
  readonly ours: Side;
  readonly theirs: Side;
}

/** PUT, GET and transfers without history, in this build and in the release. */
export async function compareBuilds(given: HistoryOptions): Promise<readonly Comparison[]> {
  const options = { ...given, keys: given.clientKeys };
  const main = resolve(options.baseline ?? buildRelease(release), "dist/node/main.js");
  const other = options.baseline === undefined ? release : "the baseline";
  const theirs = await filled(await Subject.start("release", options, { main }), options);
  const ours = await filled(await Subject.start("build", options), options);
  const pairings = (["put", "get", "transfer"] as const).map((call) =>
    pairingOf(`${call.toUpperCase()} without history ÷ ${other}`, ours, theirs, call),
  );
  return alternate(pairings, options.historyTurns, options);
}

/** PUTs into a cluster with history and into one without. */
export async function compareHistory(options: HistoryOptions): Promise<readonly Comparison[]> {
  const theirs = await filled(await Subject.start("off", options), options);
  const ours = await filled(await Subject.start("on", options, { history: true }), options);
  const pairings = [
    pairingOf("PUT of an existing key, with history ÷ without", ours, theirs, "put"),
    pairingOf("PUT of a new key, with history ÷ without", ours, theirs, "insert"),
  ];
  // Both calls run the same code, so half of the warm-up is enough.
  const historyWarmUpSeconds = options.historyWarmUpSeconds / 2;
  return alternate(pairings, Math.ceil(options.historyTurns / 2), { ...options, historyWarmUpSeconds });
}

/** GETs of two keys of one shard. One node creates versions fastest, and has the least other cost per GET. */
export async function compareVersions(options: HistoryOptions): Promise<readonly Comparison[]> {
  const subject = await Subject.start("versions", options, { nodes: 1, shards: 1 });
  const kv = new Kvorum(subject.urls);
  const [busy, quiet] = [keyName(0), keyName(1)];
  await filled(subject, { ...options, keys: 2 });
  await kv.admin.changeKeyspace("default", { history_ms: 86_400_000 });
  const first = await kv.put(busy, "first");
  // The writes of one command share a commit time, and so a version. Each version needs a PUT of its own.
  const write = async (forMs: number): Promise<number> =>
    (await subject.turn({ call: "put", key: busy, inFlight: 1_024 }, forMs, 0)).calls;
  const listed = async (key: string): Promise<number> => {
    let count = 0;
    for await (const _ of kv.history(key, { order: "key" })) count += 1;
    return count;
  };
  let versions = await write(turnMs);
  if ((await listed(busy)) < versions) throw new Error("not every PUT has made a version");
  while (versions < options.historyVersions) versions += await write(2 * turnMs);
  const isKept = (await kv.get(busy, { at: first.revision }))?.value === "first";
  if (!isKept || (await listed(quiet)) > 0) throw new Error("the keys lack the expected versions");
  const get = (key: string): Side => [subject, { call: "get", key, inFlight }];
  const name = `GET of a key with ${formatNumber(versions)} versions ÷ one with none`;
  const historyWarmUpSeconds = options.historyWarmUpSeconds / 8;
  const pairings = [{ name, ours: get(busy), theirs: get(quiet) }];
  return alternate(pairings, Math.ceil(options.historyTurns / 3), { ...options, historyWarmUpSeconds });
}

async function filled(subject: Subject, { keys, valueBytes }: HistoryOptions): Promise<Subject> {
  await writeAll({ hosts: subject.kvorum.hosts, keys, valueBytes });
  return subject;
}

function pairingOf(name: string, ours: Subject, theirs: Subject, call: Calls["call"]): Pairing {
  return { name, ours: [ours, { call, inFlight }], theirs: [theirs, { call, inFlight }] };
}

/** The order within a pair alternates, so that a steady drift of the machine favours neither side. */
export async function alternate(
  pairings: readonly Pairing[],
  turns: number,
  { historyWarmUpSeconds, log }: Pick<HistoryOptions, "historyWarmUpSeconds" | "log">,
): Promise<readonly Comparison[]> {
  for (const { ours, theirs } of pairings)
    for (const [subject, calls] of [ours, theirs])
      await subject.turn(calls, Math.max(turnMs, (historyWarmUpSeconds * 1_000) / pairings.length));
  const taken = pairings.map((pairing) => ({ pairing, ours: [] as Turn[], theirs: [] as Turn[] }));
  const sides = ["ours", "theirs"] as const;
  for (let number = 1; number <= turns; number++) {
    for (const each of taken) {
      for (const side of number % 2 === 1 ? sides : sides.toReversed()) {
        const [subject, calls] = each.pairing[side];
        each[side].push(await subject.turn(calls, turnMs));
      }
      const rates = sides.map((side) => formatNumber(each[side].at(-1)?.perSecond ?? Number.NaN));
      log(`${number}/${turns} ${each.pairing.name}: ${rates.join(" ÷ ")} calls/s`);
    }
  }
  return taken.map(({ pairing: { name }, ours, theirs }) => ({ name, ours, theirs }));
}
