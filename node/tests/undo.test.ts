// @module-tag slow
import { beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { encodeKey, keyAfter, noBytes, type TxnOp, txnShardsMax } from "#proto";
import { HttpServer, parseTokenFile, type TokenRule } from "#router/http";
import type { Failure, RangeDeleteOutcome, TxnIntent } from "#router/routing";
import { seededRandom, silentLogger } from "#runtime";
import { settle } from "../testing/settle.ts";
import { bytes, of } from "../testing/txn-cluster.ts";
import { countOf, numbered, put, rangeOf, remove, touch, UndoFixture } from "../testing/undo-fixture.ts";

describe("R78: an undo in a hash keyspace", () => {
  let f: UndoFixture;
  beforeAll(() => {
    f = new UndoFixture("hash");
  });

  it("restores what each key had before its last run of selected changes", () => {
    const lifetime = { kind: "for", ms: 3_000_000 } as const;
    f.each("good", [
      put("a/over", "old", { contentType: "a/b", lifetime }),
      ...["gone", "later", "broken", "ttl", "same"].map((key) => put(`a/${key}`)),
    ]);
    const before = f.get("a/over");
    f.each("bad", [
      put("a/over", "1"),
      put("a/over", "2"),
      remove("a/gone"),
      put("a/new"),
      put("a/later", "1"),
      put("a/broken", "1"),
      touch("a/ttl", 900_000),
      put("a/same"),
      put("b"),
    ]);
    f.each("good", [put("a/later", "good"), put("a/broken", "good")]);
    f.as("bad", put("a/broken", "2"));
    const results = {
      "a/over": "restored",
      "a/gone": "restored",
      "a/new": "deleted",
      "a/later": "changed",
      "a/broken": "restored",
      "a/ttl": "restored",
      "a/same": "unchanged",
    };
    const mistaken = f.contents("a/");
    expect(f.undo("a/", { isDryRun: true })).toEqual(results);
    expect(f.contents("a/")).toEqual(mistaken);
    expect(f.undo("a/", { attribution: { by: "", action: "undo-a" } })).toEqual(results);
    expect(f.contents("a/")).toEqual({
      "a/over": "old",
      "a/gone": "old",
      "a/later": "good",
      "a/broken": "good",
      "a/ttl": "old",
      "a/same": "old",
    });
    const expiresMs = before.kind === "found" ? before.stored.expiresMs : 0;
    expect(f.get("a/over")).toMatchObject({ stored: { contentType: "a/b", expiresMs } });
    expect(f.get("a/ttl")).not.toHaveProperty("stored.expiresMs");
    expect(f.values("b")).toEqual(["old"]);
    expect(countOf(f.undo("a/"), "unchanged")).toBe(6);
    f.undo("a/", { by: undefined, action: "undo-a" });
    expect(f.contents("a/")).toEqual(mistaken);
  });

  it("keeps a later delete that found its key already deleted by the action", () => {
    const keys = ["alone", "several", "txn", "raced", "repeated", "untouched"].map((key) => `d/${key}`);
    f.each(
      "good",
      keys.map((key) => put(key)),
    );
    const mistake = (key: string) =>
      f.execute(of(remove(key)), { attribution: { by: "bad", action: "delete-1" } });
    for (const key of [...keys, "d/repeated"]) mistake(key);
    expect(f.execute(of(remove("d/alone")))).toMatchObject({ results: [{ deleted: false }] });
    f.each("good", [remove("d/several"), remove("d/several"), remove("d/never")]);
    f.as("good", remove("d/txn"), ...numbered("beside-d/", 8).map((key) => put(key)));
    f.raceWith(remove("d/raced"));
    expect(f.undo("d/", { action: "delete-1" })).toEqual({
      "d/alone": "changed",
      "d/several": "changed",
      "d/txn": "changed",
      "d/raced": "changed",
      "d/repeated": "restored",
      "d/untouched": "restored",
    });
    expect(f.contents("d/")).toEqual({ "d/repeated": "old", "d/untouched": "old" });
    expect(f.undo("d/", { by: "good", type: "delete", isDryRun: true })).not.toHaveProperty("d/never");
  });

  it("keeps a later delete also after a mistake without an action, and after a put in the same command", () => {
    const keys = ["alone", "batch", "txn", "untouched"].map((key) => `gone/${key}`);
    f.each(
      "good",
      keys.map((key) => put(key)),
    );
    f.each(
      "bad",
      keys.map((key) => remove(key)),
    );
    f.as("good", remove("gone/alone"));
    f.each("good", [put("gone/batch"), remove("gone/batch")]);
    f.as("good", put("gone/txn"), remove("gone/txn"));
    const skipped = { "gone/alone": "changed", "gone/batch": "changed", "gone/txn": "changed" };
    expect(f.undo("gone/", { by: "bad" })).toEqual({ ...skipped, "gone/untouched": "restored" });
    expect(f.contents("gone/")).toEqual({ "gone/untouched": "old" });
  });

  it("selects by time and type", () => {
    f.as("bad", put("t/early"));
    f.clock.advance(10);
    const sinceMicros = f.clock.wallMicros();
    f.each("bad", [remove("t/early"), put("t/put"), put("t/late")]);
    const untilMicros = f.clock.wallMicros();
    f.clock.advance(10);
    f.as("bad", put("t/late", "new"));
    expect(f.undo("t/", { sinceMicros, untilMicros, type: "delete" })).toEqual({ "t/early": "restored" });
    expect(f.undo("t/", { sinceMicros, untilMicros, type: "put" })).toEqual({
      "t/put": "deleted",
      "t/late": "changed",
    });
  });

  it("reverts no part of a transaction that also has changes of the other type", () => {
    for (const key of ["m/from", "m/a", "m/b"]) f.as("good", put(key));
    f.as("bad", remove("m/from"), put("m/to"));
    f.as("bad", remove("m/a"), remove("m/b"));
    expect(f.undo("m/", { type: "delete" })).toEqual({
      "m/from": "linked",
      "m/a": "restored",
      "m/b": "restored",
    });
    expect(f.undo("m/", { type: "put" })).toEqual({ "m/to": "linked" });
    expect(Object.keys(f.contents("m/"))).toEqual(["m/a", "m/b", "m/to"]);
  });

  it("looks past an expiry, and revives no value whose TTL has ended", () => {
    const short = { lifetime: { kind: "for", ms: 500 } } as const;
    f.each("good", [
      put("e/kept"),
      put("e/deleted", "old", short),
      put("e/over", "old", short),
      put("e/alone", "old", short),
    ]);
    f.each("bad", [touch("e/kept", 500), remove("e/deleted"), put("e/over", "bad")]);
    f.clock.advance(3_000);
    expect(f.contents("e/")).toEqual({ "e/over": "bad" });
    expect(f.undo("e/")).toEqual({ "e/kept": "restored", "e/deleted": "expired", "e/over": "deleted" });
    expect(f.contents("e/")).toEqual({ "e/kept": "old" });
  });

  it("attaches a key to its lease again, unless that has ended", () => {
    const { leases } = f.front.services;
    const [live = "", dead = ""] = [1, 2].map(() => {
      const granted = f.wait<{ kind: string; lease?: string }>("grant", (done) =>
        leases.grant({ ttlMs: 600_000, timeoutMs: 5_000 }, done),
      );
      return granted.lease;
    });
    const revoke = (lease: string): unknown =>
      f.wait("revoke", (done) => leases.revoke({ lease, timeoutMs: 5_000 }, done));
    f.each("good", [put("l/live", "old", { lease: live }), put("l/dead", "old", { lease: dead })]);
    f.each("bad", [remove("l/live"), remove("l/dead"), put("l/new", "bad", { lease: live })]);
    revoke(dead);
    expect(f.undo("l/")).toEqual({ "l/live": "restored", "l/dead": "lease", "l/new": "deleted" });
    expect(f.get("l/live")).toMatchObject({ stored: { lease: live } });
    revoke(live);
    expect(f.contents("l/")).toEqual({});
  });

  it.each([
    ["a put", put("", "bad"), (key: string) => [put(key, "later")], "later"],
    ["a new TTL, which keeps the revision", put("", "bad"), (key: string) => [touch(key, 900_000)], "bad"],
    ["a put that is deleted again", remove(""), (key: string) => [put(key), remove(key)], undefined],
  ])("keeps a write between its read and its own: %s", (key, mistake, race, value) => {
    f.as("good", put(key));
    f.as("bad", { ...mistake, key: bytes(key) });
    f.raceWith(...race(key));
    expect(f.undo("", { range: { start: bytes(key), end: keyAfter(bytes(key)) } })).toEqual({
      [key]: "changed",
    });
    expect(f.values(key)).toEqual([value]);
  });

  it("skips the keys of a transaction that wrote outside the range", () => {
    f.as("bad", put("o/in/1"), put("o/out"));
    f.as("bad", put("o/in/2"), put("o/in/3"));
    expect(f.undo("o/in/2")).toEqual({ "o/in/2": "outside" });
    expect(f.undo("o/in/")).toEqual({ "o/in/1": "outside", "o/in/2": "deleted", "o/in/3": "deleted" });
    expect(f.undo("o/")).toMatchObject({ "o/in/1": "deleted", "o/out": "deleted" });
  });

  it("keeps a whole transaction, and those that depend on it, if one key has changed", () => {
    f.as("bad", put("x/a", "1"), put("x/b", "1"));
    f.as("bad", put("x/b", "2"), put("x/c", "2"));
    f.as("bad", put("x/d", "3"), put("x/e", "3"));
    f.as("good", put("x/a", "good"));
    expect(f.undo("x/")).toEqual({
      "x/a": "changed",
      "x/b": "linked",
      "x/c": "linked",
      "x/d": "deleted",
      "x/e": "deleted",
    });
    expect(f.contents("x/")).toEqual({ "x/a": "good", "x/b": "2", "x/c": "2" });
  });

  it("reverts no key of a transaction if a concurrent write changes another", () => {
    f.as("bad", ...numbered("y/", 6).map((key) => put(key, "bad")));
    f.raceWith(put("y/00003", "good"));
    expect(countOf(f.undo("y/"), "linked")).toBe(5);
    expect(Object.keys(f.contents("y/"))).toHaveLength(6);
  });

  it("rejects a time before the window, and writes nothing", () => {
    f.as("bad", put("w/a"));
    const failure = f.page("w/", { sinceMicros: f.sinceMicros - 60e6 }) as Failure;
    expect(failure).toMatchObject({ code: "compacted", outcome: "not_applied" });
    expect(f.values("w/a")).toEqual(["old"]);
    expect(f.undo("w/", { sinceMicros: failure.earliestMicros })).toEqual({ "w/a": "deleted" });
  });
});

it("R78: reverts connected transactions that together span more shards than one transaction may", () => {
  const f = new UndoFixture("hash", txnShardsMax + 1, 1);
  const cache = f.front.routes;
  const routes = cache.keyspace("default") ?? expect.unreachable();
  const shardOf = (key: string) =>
    cache.lookup(routes, encodeKey(bytes(key), "hash", routes.descriptor.slots))?.shard.id;
  const keys = [...new Map(numbered("k/", 5_000).map((key) => [shardOf(key), key])).values()];
  expect(keys).toHaveLength(txnShardsMax + 1);
  for (const part of [keys.slice(0, 130), keys.slice(129)]) f.as("bad", ...part.map((key) => put(key)));
  expect(countOf(f.undo("k/"), "deleted")).toBe(keys.length);
  expect(f.contents("k/")).toEqual({});
});

it("R78: undoes the deletion of 10,000 keys under load and across a split, and loses no later write", () => {
  const f = new UndoFixture("range", 1, 1);
  const keys = numbered("k/", 10_000);
  for (let i = 0; i < keys.length; i += 1_000)
    f.as("good", ...keys.slice(i, i + 1_000).map((key) => put(key)));
  const intent = { keyspace: "default", range: rangeOf("k/"), timeoutMs: 5_000 };
  const deleted = f.wait<RangeDeleteOutcome>("the mistake", (done) =>
    f.front.router.deleteRange(intent, done),
  );
  if (deleted.kind === "failed") return expect.unreachable();
  const expected = Object.fromEntries(keys.map((key) => [key, "old"]));
  let [isRunning, writers] = [true, 4];
  const write = (): void => {
    const key = keys[f.random.below(keys.length)] ?? "";
    f.begin(of(put(key, "later")), {}, ({ kind }) => {
      if (kind === "applied") expected[key] = "later";
      if (isRunning) write();
      else writers -= 1;
    });
  };
  for (let i = 0; i < writers; i++) write();
  const afterPage = (n: number): unknown =>
    n === 2 && f.admin("shards.split", { id: f.shards()[0]?.id, at: "k/07000" });
  const results = f.undo("k/", { ...deleted.times, by: undefined, action: deleted.action, afterPage });
  isRunning = false;
  f.until("the writers have ended", () => writers === 0 && f.shards().length === 3);
  expect(countOf(results, "changed")).toBeGreaterThan(20);
  expect(countOf(results, "changed") + countOf(results, "restored")).toBe(10_000);
  expect(f.contents("k/")).toEqual(expected);
});

describe("an undo of several pages", () => {
  let f: UndoFixture;
  beforeAll(() => {
    f = new UndoFixture("range", 1, 1);
  });

  it("R78: keeps transactions whole across pages, and reports one that a concurrent write divides", () => {
    const sides = [numbered("c/a", 1_800), numbered("c/b", 1_800)];
    const blockOf = (n: number, shift = 0): TxnOp[] =>
      sides.flatMap((keys, side) =>
        keys.slice((n + side * shift) * 100, (n + side * shift + 1) * 100).map((key) => put(key, "bad")),
      );
    for (let n = 0; n < 18; n++) f.as("bad", ...blockOf(n));
    // The last block links to the first, whose keys the survey has passed by then.
    f.as("bad", ...blockOf(17, -17));
    f.as("good", put("c/b01799", "good"));
    const preview = f.undo("c/", { isDryRun: true });
    expect(["changed", "linked", "deleted"].map((result) => countOf(preview, result))).toEqual([
      1, 399, 3_200,
    ]);
    f.raceWith(put("c/b01699", "good"));
    expect(f.undo("c/")).toEqual({ ...preview, "c/b01699": "partial" });
    expect(Object.keys(f.contents("c/"))).toHaveLength(401);
  });

  it("R24: reports a lost response as unknown, and counts its keys when the page is repeated", () => {
    f.each("bad", [put("d/1"), put("d/2")]);
    const { router } = f.front;
    const execute = router.execute;
    const lost = {
      kind: "failed",
      code: "timeout",
      detail: "lost",
      outcome: "unknown",
      attempts: 1,
    } as const;
    router.execute = (intent: TxnIntent, done) => execute.call(router, intent, () => done(lost));
    const attribution = { by: "", action: "job-7" };
    expect(f.page("d/", { attribution })).toMatchObject({ code: "timeout", outcome: "unknown" });
    router.execute = execute;
    expect(f.undo("d/", { attribution })).toEqual({ "d/1": "deleted", "d/2": "deleted" });
  });

  it("stops at a shard that is down, and a second run completes it", () => {
    const keys = [...numbered("f/", 3_100), "z"];
    f.each(
      "worse",
      keys.map((key) => put(key)),
    );
    const victim =
      [...f.nodes].find(([, { host }]) => [...host.groups()].includes(f.shards()[1]?.id ?? 0))?.[0] ?? "";
    const options = { by: "worse", range: { start: bytes("f/"), end: noBytes } };
    const afterPage = (n: number): unknown => n === 1 && f.crash(victim);
    expect(() => f.undo("", { ...options, afterPage })).toThrow(/unavailable|timeout/);
    expect(f.page("", options)).toMatchObject({ kind: "failed", outcome: "not_applied" });
    f.start(victim);
    f.until("it is back", () => f.isHealthy);
    const results = f.undo("", options);
    expect(countOf(results, "unchanged")).toBeGreaterThan(2_000);
    expect([countOf(results, "unchanged") + countOf(results, "deleted"), results["z"]]).toEqual([
      3_101,
      "deleted",
    ]);
  });

  it("pages over HTTP with a cursor, within the token's prefix", async () => {
    const { router, services, routes } = f.node("n1");
    const server = new HttpServer({
      name: "n1",
      version: "test",
      router,
      services,
      cache: routes,
      corsOrigins: [],
      hosts: [],
      clock: f.clock,
      random: seededRandom(1),
      logger: silentLogger,
      tokens: parseTokenFile("own ada:write h/\nreader read\nnarrow write h!records/") as TokenRule[],
      limits: () => ({ maxValueBytes: 2 ** 20, maxInflightBytes: 2 ** 28 }),
      readiness: () => ({ ready: true, reasons: [] }),
      collect: () => [],
      localView: () => undefined,
    });
    onTestFinished(() => settle(f.clock, server.close(0)));
    const send = async (url: string, token = "own", method: "POST" | "DELETE" = "POST") =>
      (
        await settle(f.clock, server.inject({ method, url, headers: { authorization: `Bearer ${token}` } }))
      ).json();
    const keys = numbered("h/", 3_500);
    for (let i = 0; i < keys.length; i += 500) f.as("good", ...keys.slice(i, i + 500).map((key) => put(key)));
    const { action, since, until } = await send("/v1/scan?prefix=h/", "own", "DELETE");
    f.as("ada", put("h/x"), put("h/y"));
    f.as("good", put("h/y", "good"));
    const url = `/v1/undo?prefix=h/&by=ada&since=${since}`;
    expect(await send(`/v1/undo?key=h/00000&action=${action}&dry_run=true`)).toMatchObject({
      first: since,
      samples: [{ key: "h/00000", result: "restored", value: "old" }],
      cursor: null,
    });
    const first = await send(url);
    const mistakes = [
      `${url}&type=put&cursor=${first.cursor}`,
      `${url}&dry_run=true&cursor=${first.cursor}`,
      `${url}&until=${until}&cursor=${first.cursor}`,
      `${url}&type=expire`,
      "/v1/undo?prefix=h/",
      `/v1/undo?prefix=&since=${since}`,
    ];
    for (const mistake of mistakes) expect((await send(mistake)).code, mistake).toBe("bad_parameter");
    for (const response of [await send(url, "reader"), await send(url.replace("h/", "h"))])
      expect(response.code).toBe("forbidden");
    const second = await send(`${url}&cursor=${first.cursor}`);
    const skipped = [
      { key: "h/x", result: "linked" },
      { key: "h/y", result: "changed" },
    ];
    expect(second).toMatchObject({ action: first.action, until: first.until, skipped, cursor: null });
    expect([first.counts.restored + second.counts.restored, first.samples.length]).toEqual([3_500, 10]);
    // R99: the result must not show a definition that the token may not read.
    f.as("good", put("h!definition", "[]"));
    f.as("ada", put("h!records/a"));
    expect(await send(`/v1/undo?prefix=h!records/&since=${since}`, "narrow")).toMatchObject({
      samples: [{ key: "h!records/a", result: "deleted" }],
    });
  });

  it("R99: skips a record if the caller may read its definition, but not write its list and entries", () => {
    f.as("good", put("ro!definition", "[]"));
    f.as("bad", put("ro!records/a"));
    expect(f.undo("ro!records/", { mayWrite: () => false })).toEqual({ "ro!records/a": "outside" });
  });

  it("does not read all that a busy key has changed after the selection", () => {
    f.each("bad", [put("i/busy"), put("i/quiet")]);
    const untilMicros = f.clock.wallMicros();
    f.clock.advance(10);
    f.each("good", [...Array(2_500).fill(put("i/busy", "new")), put("i/busy", "last")]);
    const listings = vi.spyOn(f.front.router, "versions");
    expect(f.undo("i/", { untilMicros })).toEqual({ "i/busy": "changed", "i/quiet": "deleted" });
    // Two check the window, and each of the others has up to 1,000 versions.
    expect(listings).toHaveBeenCalledTimes(4);
    listings.mockRestore();
  });

  it("R78: ends although a page cannot read all the changes between the keys of a transaction", () => {
    f.as("good", put("j!records/c"));
    f.as("bad", put("j!a"), put("j!records/a"), put("j!z"));
    f.as("bad", put("j!b"), put("j!y"));
    f.as("bad", put("j!c"), put("j!records/c", "bad"));
    f.as("good", put("j!definition", JSON.stringify([{ name: "younger", generation: 1, state: "ready" }])));
    f.each("good", [put("j!y", "good"), ...numbered("j!m", 60).map((key) => put(key))]);
    // Each listing returns one version, and takes a fortieth of the timeout.
    const { router } = f.front;
    const versions = router.versions.bind(router);
    const listings = vi.spyOn(router, "versions").mockImplementation((intent, done) => {
      f.clock.after(125, () => versions({ ...intent, limit: 1 }, done));
    });
    onTestFinished(() => listings.mockRestore());
    const results = {
      "j!a": "deleted",
      "j!records/a": "deleted",
      "j!z": "deleted",
      "j!b": "linked",
      "j!y": "changed",
      "j!c": "linked",
      "j!records/c": "index",
    };
    expect(f.undo("j!")).toEqual(results);
    expect(f.values("j!a", "j!z", "j!b", "j!c")).toEqual([undefined, undefined, "old", "old"]);
  });

  it("R77: stops if the window passes its start during the run", () => {
    f.each(
      "bad",
      numbered("g/", 3_100).map((key) => put(key)),
    );
    const afterPage = (): void => {
      f.setHistory(0);
      f.setHistory(3_600_000);
    };
    expect(() => f.undo("g/", { afterPage })).toThrow(/^compacted: the window has moved during the undo/);
    expect(Object.keys(f.contents("g/"))).toHaveLength(100);
  });
});

it("R77, R78: an undo has every change from the start that it reports, and warns of the byte limit", () => {
  const f = new UndoFixture("hash", 1, 1);
  f.admin("config.set", { changes: { history_keep_bytes: 65_536 } });
  const keys = numbered("k/", 30);
  for (const key of keys) f.as("good", put(key, "x".repeat(4_000)));
  const before = f.page("k/", { isDryRun: true });
  const times = keys.map((key) => {
    const outcome = f.execute(of(remove(key)), { attribution: { by: "bad", action: "" } });
    const [result] = outcome.kind === "applied" ? outcome.results : [];
    return result?.kind === "deleted" ? result.revision : expect.unreachable();
  });
  f.clock.advance(1_000);
  // The limit cuts at the commit time of a delete, whose version is dropped.
  const { earliestMicros = 0 } = f.page("k/") as Failure;
  const results = f.undo("k/", { sinceMicros: earliestMicros, isDryRun: true });
  expect(Object.keys(results).sort()).toEqual(keys.filter((_, i) => (times[i] ?? 0) >= earliestMicros));
  expect(f.page("k/", { sinceMicros: earliestMicros - 1 })).toMatchObject({ code: "compacted" });
  expect(before).toMatchObject({ isNearLimit: false });
  expect(f.page("k/", { sinceMicros: undefined, isDryRun: true })).toMatchObject({
    earliestMicros,
    isNearLimit: true,
  });
});
