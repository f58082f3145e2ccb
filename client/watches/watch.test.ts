import { describe, expect, it } from "vitest";
import { KvorumError } from "../base/errors.ts";
import type { Change, Watch } from "../base/types.ts";
import { json, type StandardSchemaV1 } from "../mod.ts";
import { ClientFixture, problem, type ScriptedResponse } from "../testing/fixture.ts";

/** One event as a line. */
function line(type: string, token: string, more: object = {}): string {
  return `${JSON.stringify({ type, token, ...more })}\n`;
}

function put(token: string, key: string, value = "x"): string {
  return line("put", token, { key, value, revision: 7, content_type: "text/plain" });
}

const begun = line("progress", "t0");

/** A summary of the watch's next events. */
async function next<T>(fixture: ClientFixture, watch: Watch<T>, count: number): Promise<unknown[]> {
  const all: unknown[] = [];
  async function collect(): Promise<void> {
    for await (const change of watch) {
      all.push(shortOf(change));
      if (all.length === count) return;
    }
  }
  const end = await fixture.settle(collect());
  if (end instanceof Error) all.push(KvorumError.is(end) ? end.code : end.message);
  return all;
}

function shortOf<T>(change: Change<T>): string {
  if (change.type === "put") return `put ${change.entry.key}=${change.entry.value}`;
  return "key" in change ? `${change.type} ${change.key}` : change.type;
}

function answering(fixture: ClientFixture, ...answers: ScriptedResponse[]): void {
  fixture.answer = () => answers.shift() ?? problem(403, "forbidden");
}

describe("a watch", () => {
  it("yields ready, then each change as it arrives", async () => {
    const fixture = new ClientFixture();
    answering(fixture, {
      pieces: [begun, put("t1", "a") + line("delete", "t2", { key: "a", revision: 8 }), begun],
      stays: true,
    });
    const watch = fixture.kv.watch([{ prefix: "a/" }, { key: "b" }]);
    expect(await next(fixture, watch, 3)).toEqual(["ready", "put a=x", "delete a"]);
    expect(fixture.trail).toEqual(["n1 GET /v1/watch?prefix=a%2F&key=b"]);
    expect([watch.token, fixture.open]).toEqual(["t2", 0]);
  });

  it("R111: reports each change of the ranges that are behind, and yields no event for it", async () => {
    const fixture = new ClientFixture();
    const behind = [{ shard: 7, start: "a/m" }];
    const late = line("progress", "t0", { behind });
    answering(fixture, {
      pieces: [begun, late, put("t1", "a/b"), late, begun, put("t2", "a/z")],
      stays: true,
    });
    const reports: unknown[] = [];
    const watch = fixture.kv.watch({ prefix: "a/" }, { onBehind: (ranges) => reports.push(ranges) });
    expect(await next(fixture, watch, 3)).toEqual(["ready", "put a/b=x", "put a/z=x"]);
    expect(reports).toEqual([behind, []]);
  });

  it("R111: reports a shard without which it cannot resume", async () => {
    const fixture = new ClientFixture({ urls: "http://n1", retry: false });
    const outage = { status: 503, body: { code: "unavailable", unavailable_shard: 7 } };
    answering(fixture, { pieces: [begun] }, outage, outage, { pieces: [begun, put("t1", "a")], stays: true });
    const reports: unknown[] = [];
    await next(fixture, fixture.kv.watch({ prefix: "a" }, { onBehind: (ranges) => reports.push(ranges) }), 2);
    expect(reports).toEqual([[{ shard: 7 }], []]);
  });

  it("opens although every server needs longer than its share of the timeout", async () => {
    const fixture = new ClientFixture();
    fixture.answer = () => ({ afterMs: 8_000, pieces: [begun], stays: true });
    expect(await next(fixture, fixture.kv.watch({ prefix: "a" }), 1)).toEqual(["ready"]);
    expect([fixture.nowMs, ...fixture.received.map(({ server }) => server)]).toEqual([
      8_000,
      "n1",
      "n2",
      "n3",
    ]);
  });

  it("opens at the next address if one is silent, and the next call starts there", async () => {
    const fixture = new ClientFixture();
    fixture.answer = ({ server }) => (server === "n1" ? "silence" : { pieces: [begun], stays: true });
    for (let i = 0; i < 2; i++)
      expect(await next(fixture, fixture.kv.watch({ prefix: "a" }), 1)).toEqual(["ready"]);
    expect(fixture.received.map(({ server }) => server)).toEqual(["n1", "n2", "n2"]);
  });

  it("opens at the last address without further delay, if the first is silent and the others are down", async () => {
    const fixture = new ClientFixture({ urls: "http://n1,http://n2,http://n3,http://n4", timeout: "9s" });
    fixture.answer = ({ server }) => {
      if (server === "n1") return "silence";
      return server === "n4" ? { pieces: [begun], stays: true } : { fails: "ECONNREFUSED" };
    };
    expect(await next(fixture, fixture.kv.watch({ prefix: "a" }), 1)).toEqual(["ready"]);
    expect([fixture.nowMs, fixture.received.length]).toEqual([3_000, 4]);
  });

  it("tries a busy address again, and not the one that is silent", async () => {
    const fixture = new ClientFixture({ urls: "http://n1,http://n2", timeout: "9s" });
    fixture.answer = ({ server }) => {
      if (server === "n1") return "silence";
      return fixture.nowMs < 5_000 ? problem(503, "unavailable") : { pieces: [begun], stays: true };
    };
    expect(await next(fixture, fixture.kv.watch({ prefix: "a" }), 1)).toEqual(["ready"]);
    expect(fixture.received.map(({ server }) => server)).toEqual(["n1", "n2", "n2"]);
  });

  it("reports a rejection at once, although another address is silent", async () => {
    const fixture = new ClientFixture({ timeout: "9s" });
    fixture.answer = ({ server }) => (server === "n1" ? "silence" : problem(403, "forbidden"));
    expect(await next(fixture, fixture.kv.watch({ prefix: "a" }), 1)).toEqual(["forbidden"]);
    expect(fixture.nowMs).toBe(3_000);
  });

  it("resumes after the last event if a connection breaks or a server stops", async () => {
    const fixture = new ClientFixture();
    answering(
      fixture,
      { pieces: [begun, put("t1", "a"), put("t2", "b").slice(0, 9)] },
      {
        pieces: [
          put("t2", "b"),
          line("problem", "t2", { code: "unavailable", status: 503, retryable: true }),
        ],
      },
      problem(503, "unavailable"),
      { pieces: [put("t3", "c")] },
    );
    const watch = fixture.kv.watch({ prefix: "" }, { initial: true });
    expect(await next(fixture, watch, 3)).toEqual(["put a=x", "put b=x", "put c=x"]);
    expect(fixture.trail).toEqual([
      "n1 GET /v1/watch?prefix=&initial=true",
      "n1 GET /v1/watch?prefix=&from=t1&initial=true",
      "n1 GET /v1/watch?prefix=&from=t2&initial=true",
      "n2 GET /v1/watch?prefix=&from=t2&initial=true",
    ]);
  });

  it("abandons a connection that stays open but idle", async () => {
    const fixture = new ClientFixture();
    answering(fixture, { pieces: [begun], stays: true }, { pieces: [put("t1", "a")], stays: true });
    expect(await next(fixture, fixture.kv.watch({}), 2)).toEqual(["ready", "put a=x"]);
    expect(fixture.nowMs).toBeGreaterThan(10_000);
    expect(fixture.open).toBe(0);
  });

  it("waits out a long outage, except when it starts", async () => {
    const fixture = new ClientFixture({ timeout: "2s" });
    const watch = fixture.kv.watch({});
    fixture.answer = () => ({ fails: "ECONNREFUSED" });
    expect(await next(fixture, watch, 1)).toEqual(["unavailable"]);
    expect(fixture.nowMs).toBeLessThanOrEqual(2_000);
    fixture.answer = ({ what }) => {
      if (!what.includes("from=")) return { pieces: [begun] };
      return fixture.nowMs < 60_000 ? { fails: "ECONNREFUSED" } : { pieces: [put("t1", "a")] };
    };
    expect(await next(fixture, watch, 2)).toEqual(["ready", "put a=x"]);
  });

  it("fails if resuming is rejected", async () => {
    const fixture = new ClientFixture();
    answering(fixture, { pieces: [begun] });
    expect(await next(fixture, fixture.kv.watch({}), 9)).toEqual(["ready", "forbidden"]);
  });

  it("is aborted by its signal, with the signal's reason", async () => {
    const fixture = new ClientFixture();
    answering(fixture, { pieces: [begun], stays: true });
    const control = new AbortController();
    fixture.after(100, () => control.abort(new Error("enough")));
    expect(await next(fixture, fixture.kv.watch({}, { signal: control.signal }), 9)).toEqual([
      "ready",
      "enough",
    ]);
    expect([fixture.nowMs, fixture.open]).toEqual([100, 0]);
  });
});

describe("after compaction", () => {
  it("a watch yields reset and the current values", async () => {
    const fixture = new ClientFixture();
    const ready = line("progress", "t9", { ready: true });
    answering(fixture, problem(410, "compacted"), { pieces: [begun, put("t8", "a"), ready], stays: true });
    const watch = fixture.kv.watch({}, { from: "old" });
    expect(await next(fixture, watch, 3)).toEqual(["reset", "put a=x", "ready"]);
    expect(fixture.trail).toEqual([
      "n1 GET /v1/watch?prefix=&from=old",
      "n1 GET /v1/watch?prefix=&initial=true",
    ]);
  });

  it("a watch fails if onCompacted is throw", async () => {
    const fixture = new ClientFixture();
    answering(fixture, problem(410, "compacted"));
    const watch = fixture.kv.watch({}, { from: "old", onCompacted: "throw" });
    expect(await next(fixture, watch, 3)).toEqual(["compacted"]);
  });
});

it("events may be split across chunks anywhere", async () => {
  const fixture = new ClientFixture();
  const bytes = new TextEncoder().encode(begun + put("t1", "ä", "ö") + put("t2", "b"));
  answering(fixture, { pieces: Array.from(bytes, (byte) => Uint8Array.of(byte)), stays: true });
  expect(await next(fixture, fixture.kv.watch({}), 3)).toEqual(["ready", "put ä=ö", "put b=x"]);
});

it("a value that the schema rejects ends a watch; a new one can resume after it", async () => {
  const fixture = new ClientFixture();
  const onlyX: StandardSchemaV1<string> = {
    "~standard": {
      version: 1,
      vendor: "test",
      validate: (value) => (value === "x" ? { value } : { issues: [{ message: "not x" }] }),
    },
  };
  const watch = fixture.kv.at("a/", json(onlyX)).watch({});
  answering(fixture, { pieces: [begun, put("t1", "a/1", '"y"'), put("t2", "a/2", '"x"')] });
  expect(await next(fixture, watch, 9)).toEqual(["ready", "invalid_value"]);
  answering(fixture, { pieces: [put("t2", "a/2", '"x"')], stays: true });
  expect(await next(fixture, watch, 1)).toEqual(["put 2=x"]);
  expect(fixture.trail.at(-1)).toBe("n1 GET /v1/watch?prefix=a%2F&from=t1");
});
