import { expect, it } from "vitest";
import { defaultSettings, type HistoryReport, type LeadReport, latin1Of } from "#proto";
import type { Model } from "../model/model.ts";
import { waysMaxOf } from "../schedulers/rebalance-splits.ts";
import { modelOf } from "../testing/model-fixture.ts";
import { checkMerges } from "./merges.ts";

type Spec = Partial<LeadReport> & { readonly rate?: number };

const size = defaultSettings.split_bytes;
const full = { keys: 1_000, bytes: 1.5 * size };
const limited = (limitedBy: NonNullable<HistoryReport["limitedBy"]>, sinceMicros = 9): Spec => ({
  history: { sinceMicros, buckets: [], recent: { untilMicros: 0, bytes: 0 }, limitedBy },
});
const head = (bytes: number, endsGroup = false): Spec => ({
  shape: { isHalfFull: false, head: { boundary: Buffer.from("z"), bytes, endsGroup } },
});

/** Two shards that meet at `boundary`. By default they have history and no keys. */
function pair(specs: readonly Spec[], boundary = "m/5", percent = 25): Model {
  const shards = specs.map(({ rate = 0 }, at) => ({ id: at + 1, on: [1, 2, 3 + at], rate }));
  const model = modelOf(4, shards, { settings: { merge_empty: true, history_disk_percent: percent } });
  Object.assign(model.state, { cluster: { version: 10 } });
  for (const node of model.nodes.values()) Object.assign(node, { reported: undefined });
  const bounds = ["", boundary, ""].map((bound) => Buffer.from(bound));
  for (const [id, shard] of model.shards) {
    const descriptor = { ...shard.descriptor, start: bounds[id - 1], end: bounds[id] };
    const emptied = { keys: 0, bytes: size, versionBytes: size, history: { sinceMicros: 1, buckets: [] } };
    Object.assign(shard, {
      descriptor,
      keyspace: { ...shard.keyspace, partition: "range", history: { keepMs: 1, serial: 1 } },
      lead: { ...shard.lead, descriptor, ...emptied, ...specs[id - 1] },
    });
  }
  return model;
}

function decisionOf(model: Model): string {
  const [command] = checkMerges(model);
  if (command?.name !== "operation.begin") return "none";
  const [step] = command.steps;
  return step?.kind === "split" ? `split at ${step.boundaries.map(latin1Of)}` : command.kind;
}

it.each<[string, Spec, string]>([
  ["without keys", {}, "merge"],
  ["that starts with a live key", { keys: 1 }, "none"],
  ["with a few keys after deleted ones", { keys: 1, ...head(1) }, "merge"],
  ["with many keys after a long run", { ...full, ...head(size) }, "split at z"],
  ["with many keys after the end of a prefix", { ...full, ...head(1, true) }, "split at z"],
  ["whose keys expire in order", { ...full, ...head(1) }, "none"],
  ["at its byte limit", limited("shard_limit"), "none"],
  ["that the budget has shortened", limited("budget"), "none"],
  ["whose writes near its byte limit", { shape: { isHalfFull: true }, rate: 1 }, "none"],
])("R121: a deleted run before a shard %s", (_, second, want) => {
  expect(decisionOf(pair([{}, second]))).toBe(want);
});

it("R121: shards merge if the budget shortens both", () => {
  expect(decisionOf(pair([limited("budget", 8), limited("budget")]))).toBe("merge");
});

it.each<[string, Spec[], string]>([
  ["keep their windows", [{}, {}], "merge"],
  ["wait while the first is at its byte limit", [limited("shard_limit"), {}], "none"],
  ["wait while the budget has shortened only the second", [{}, limited("budget")], "none"],
])("R121: the needless parts of a split by load %s", (_, specs, want) => {
  const small = { keys: 1_000, bytes: size / 5, versionBytes: 1 };
  const model = pair(specs.map((spec) => ({ ...small, ...spec })));
  for (const id of [2, 3, 4]) Object.assign(model.nodes.get(id)!, { usable: false, clockBad: true });
  expect(decisionOf(model)).toBe("none");
  expect(decisionOf({ ...model, needlessParts: new Set([2]) })).toBe(want);
});

it("R121: no shard with history merges without a budget", () => {
  expect(decisionOf(pair([{}, {}], "m/5", 0))).toBe("none");
});

it("R121: a queue stays apart from neighbours that would lose their past", () => {
  const inside = "queues/{q/0}/waiting/5";
  expect(decisionOf(pair([{ keys: 1 }, { keys: 1 }], inside))).toBe("merge");
  expect(decisionOf(pair([limited("shard_limit"), {}], inside))).toBe("split at queues/{q/0}0");
  expect(decisionOf(pair([{}, {}], "queues/{q/0}0"))).toBe("none");
});

it("R121: a merge copies no history to a node whose budget lacks the room", () => {
  const budget = { usedBytes: size, shareBytes: 2 * size, freeSpaceLimitBytes: 9 * size };
  expect(decisionOf(Object.assign(pair([{}, {}]), { historyBudgets: new Map([[3, budget]]) }))).toBe("none");
});

it("R121: a rebalance does not split a shard for its history alone", () => {
  const model = pair([{ keys: 3 }, full]);
  expect([1, 2].map((id) => waysMaxOf(model, model.shards.get(id)))).toEqual([1, 64]);
});
