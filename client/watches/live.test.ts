import { describe, expect, it } from "vitest";
import { KvorumError } from "../base/errors.ts";
import type { Live, Value } from "../base/types.ts";
import { ClientFixture, problem, type ScriptedResponse } from "../testing/fixture.ts";

function line(type: string, token: string, more: object = {}): string {
  return `${JSON.stringify({ type, token, ...more })}\n`;
}

function put(token: string, key: string, revision: number): string {
  return line("put", token, { key, value: `v${revision}`, revision, content_type: "text/plain" });
}

const begun = line("progress", "t0");
const ready = line("progress", "t5", { ready: true });

/** A live map over a server that gives these responses, one per connection. */
async function open(fixture: ClientFixture, ...answers: ScriptedResponse[]): Promise<Live<Value>> {
  fixture.answer = () => answers.shift() ?? problem(403, "forbidden");
  const live = await fixture.settle(fixture.kv.live({ prefix: "a/" }));
  if (live instanceof Error) throw live;
  return live;
}

function contentOf(live: Live<Value>): readonly unknown[] {
  return [...live.values()].map(({ key, value }) => `${key}=${value}`);
}

function lostOf(live: Live<Value>): Promise<unknown> {
  return new Promise((resolve) => {
    if (live.lost.aborted) resolve(live.lost.reason);
    live.lost.addEventListener("abort", () => resolve(live.lost.reason));
  });
}

it("a live map reports each change of its status once, and stays reconnecting until an event arrives", async () => {
  const fixture = new ClientFixture();
  let resolve = (_: string): void => {};
  const later = new Promise<string>((done) => {
    resolve = done;
  });
  const live = await open(
    fixture,
    { pieces: [begun, ready, later] },
    problem(503, "unavailable"),
    { pieces: [line("problem", "", { code: "unavailable", status: 503 })] },
    { pieces: [put("t6", "a/1", 1), put("t7", "a/1", 2)] },
  );
  const statuses = [live.status];
  live.onStatus((status) => statuses.push(status));
  live.onStatus(() => statuses.push("closed"))();
  resolve(ready);
  await fixture.settle(lostOf(live));
  expect(statuses).toEqual(["connected", "reconnecting", "connected", "reconnecting", "closed"]);
  expect(live.status).toBe("closed");
});

it("a live map starts with all keys, and reports changes until it is lost", async () => {
  const fixture = new ClientFixture();
  const live = await open(
    fixture,
    { pieces: [begun, put("t1", "a/1", 1), put("t2", "a/2", 2), ready] },
    { pieces: [put("t6", "a/2", 3), line("expire", "t7", { key: "a/1", revision: 4 })] },
  );
  const notified: unknown[] = [];
  live.onChange((key, entry) => notified.push([key, entry?.value]));
  const end = live.onChange(() => notified.push("unsubscribed"));
  end();
  expect(contentOf(live)).toEqual(["a/1=v1", "a/2=v2"]);
  expect(await fixture.settle(lostOf(live))).toMatchObject({ code: "forbidden" });
  expect(notified).toEqual([
    ["a/2", "v3"],
    ["a/1", undefined],
  ]);
  expect(fixture.warnings).toEqual([expect.stringMatching(/^live: the map has stopped.*forbidden/)]);
});

const reads: readonly ((live: Live<Value>) => unknown)[] = [
  (live) => live.get("a/1"),
  (live) => live.has("a/1"),
  (live) => live.size,
  (live) => live.keys(),
  (live) => live.values(),
  (live) => live.entries(),
  (live) => live.forEach(() => {}),
  (live) => [...live],
];

it("R66: every read of a map that has failed throws, in place of an old value", async () => {
  const fixture = new ClientFixture();
  const live = await open(fixture, { pieces: [begun, put("t1", "a/1", 1), ready] });
  live.onStatus(() => live.size);
  await fixture.settle(lostOf(live));
  for (const read of reads) expect(() => read(live)).toThrow(expect.objectContaining({ code: "forbidden" }));
  expect(live.status).toBe("closed");
  await expect.poll(() => fixture.warnings).toEqual([expect.stringContaining("a listener could not read")]);
});

it("R66: a map whose signal has aborted throws its reason, and a closed one keeps its last state", async () => {
  const fixture = new ClientFixture();
  fixture.answer = () => ({ pieces: [begun, put("t1", "a/1", 1), ready], stays: true });
  const stop = new AbortController();
  const options = { signal: stop.signal };
  const maps = await fixture.settle(
    Promise.all([fixture.kv.live({}, options), fixture.kv.live({}, options)]),
  );
  if (maps instanceof Error) throw maps;
  const [aborted, closed] = maps;
  closed.close();
  stop.abort(new Error("enough"));
  for (const read of reads) expect(() => read(aborted)).toThrow("enough");
  expect(contentOf(closed)).toEqual(["a/1=v1"]);
});

it("R66: an invalid value fails only the reads of its key, until it is repaired", async () => {
  const invalid = (key: string, revision: number): string =>
    line("put", "t6", { key, value: "{", revision, content_type: "application/json" });
  const fixture = new ClientFixture();
  const live = await open(
    fixture,
    { pieces: [begun, put("t1", "a/1", 1), put("t2", "a/2", 2), invalid("a/3", 3), ready] },
    { pieces: [invalid("a/1", 4), put("t7", "a/3", 5), put("t8", "a/2", 6)], stays: true },
  );
  const rejected = (key: string) => expect.objectContaining({ code: "invalid_value", key });
  expect(() => live.get("a/3")).toThrow(rejected("a/3"));
  const seen: unknown[] = [];
  live.onChange((key, entry) => seen.push([key, entry?.value]));
  await fixture.settle(new Promise<void>((resolve) => live.onChange((key) => key === "a/2" && resolve())));
  expect(seen).toEqual([
    ["a/3", "v5"],
    ["a/2", "v6"],
  ]);
  expect(() => live.get("a/1")).toThrow(rejected("a/1"));
  expect(() => contentOf(live)).toThrow(rejected("a/1"));
  expect([live.get("a/3")?.value, [...live.keys()], live.status]).toEqual([
    "v5",
    ["a/1", "a/2", "a/3"],
    "connected",
  ]);
  expect(fixture.warnings).toEqual([expect.stringMatching(/a listener could not read.*"a\/1"/)]);
  live.close();
});

it("after compaction, a live map recovers what it missed, and is never empty", async () => {
  const fixture = new ClientFixture();
  const live = await open(
    fixture,
    { pieces: [begun, put("t1", "a/1", 1), put("t2", "a/2", 2), put("t3", "a/3", 3), ready] },
    problem(410, "compacted"),
    { pieces: [put("t8", "a/2", 2), put("t9", "a/3", 9), ready] },
  );
  const notified: unknown[] = [];
  live.onChange((key, entry) => notified.push([key, entry?.value, live.size]));
  await fixture.settle(lostOf(live));
  expect(notified).toEqual([
    ["a/3", "v9", 3],
    ["a/1", undefined, 2],
  ]);
});

it("a live map that cannot start reports why, within its timeout", async () => {
  const fixture = new ClientFixture({ timeout: "2s" });
  fixture.answer = () => ({ fails: "ECONNREFUSED" });
  expect(await fixture.settle(fixture.kv.live({}))).toMatchObject({ code: "unavailable" });
  fixture.answer = () => ({ pieces: [begun, put("t1", "a/1", 1)], stays: true });
  const startMs = fixture.nowMs;
  const error = await fixture.settle(fixture.kv.live({}));
  expect(KvorumError.is(error, "timeout")).toBe(true);
  expect(fixture.nowMs - startMs).toBe(2_000);
  expect(
    await fixture.settle(fixture.kv.live({}, { signal: AbortSignal.abort(new Error("enough")) })),
  ).toEqual(new Error("enough"));
  expect(fixture.warnings).toEqual([]);
});

it("closing a live map releases its connection", async () => {
  const fixture = new ClientFixture();
  const live = await open(fixture, { pieces: [begun, ready], stays: true });
  expect(fixture.open).toBe(1);
  live.close();
  await fixture.settle(new Promise<void>((resolve) => fixture.after(1, resolve)));
  expect([live.lost.aborted, fixture.open, fixture.warnings]).toEqual([true, 0, []]);
});

describe("a consistent live map (R79)", () => {
  const opened = line("progress", "t0", { time: 1 });
  const exact = line("progress", "t5", { time: 1, ready: true });
  const set = (key: string, revision: number): object => JSON.parse(put("", key, revision));
  const transaction = (...changes: object[]): string =>
    line("transaction", "t6", { time: 2, id: "x", changes });

  /** The content of the map at each call of a listener. */
  async function statesOf(...answers: ScriptedResponse[]): Promise<readonly string[]> {
    const fixture = new ClientFixture();
    fixture.answer = () => answers.shift() ?? problem(403, "forbidden");
    const onInvalid = "skip";
    const live = await fixture.settle(fixture.kv.live({ prefix: "a/" }, { consistent: true, onInvalid }));
    if (live instanceof Error) throw live;
    const states = [contentOf(live).join()];
    live.onChange((key) => states.push(`${key}: ${contentOf(live).join()}`));
    await fixture.settle(lostOf(live));
    return states;
  }

  it("changes all keys of a transaction before it calls a listener, also if it skips a value", async () => {
    const invalid = { ...set("a/1", 5), value: "{", content_type: "application/json" };
    expect(
      await statesOf(
        { pieces: [opened, put("t1", "a/1", 1), put("t2", "a/2", 2), exact] },
        { pieces: [exact, transaction(set("a/1", 3), set("a/2", 4)), transaction(invalid, set("a/2", 6))] },
      ),
    ).toEqual(["a/1=v1,a/2=v2", "a/1: a/1=v3,a/2=v4", "a/2: a/1=v3,a/2=v4", "a/1: a/2=v6", "a/2: a/2=v6"]);
  });

  it("drops a key at once whose only change is to an invalid value", async () => {
    const invalid = { ...set("a/1", 5), value: "{", content_type: "application/json" };
    const first = { pieces: [opened, put("t1", "a/1", 1), exact] };
    expect(await statesOf(first, { pieces: [exact, transaction(invalid)] })).toEqual(["a/1=v1", "a/1: "]);
  });

  it("keeps its old state through resets and reconnects, until the new one is exact", async () => {
    expect(
      await statesOf(
        { pieces: [opened, put("t1", "a/1", 1), put("t2", "a/2", 2), exact] },
        problem(410, "compacted"),
        { pieces: [opened, put("t3", "a/4", 3)] },
        problem(410, "compacted"),
        { pieces: [opened, put("t4", "a/2", 9), transaction(set("a/2", 7))] },
        { pieces: [opened, transaction(set("a/2", 9)), exact] },
      ),
    ).toEqual(["a/1=v1,a/2=v2", "a/1: a/2=v9", "a/2: a/2=v9"]);
  });
});
