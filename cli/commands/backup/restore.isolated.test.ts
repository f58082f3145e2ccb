// @module-tag slow
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { DirectoryStore, interruptible, segmentName } from "#backup";
import { ArchiveFixture, type GivenRow, partLines } from "#backup/testing";
import { formatTime } from "#proto/times";
import { CliFixture, type Given, type MockRequest, type Outcome, problem } from "../../testing/fixture.ts";
import { StoreFixture } from "../../testing/store-fixture.ts";

let fixture: CliFixture;
let store: StoreFixture;

function reset(): void {
  store = new StoreFixture();
  fixture.respond = store.respond;
  fixture.requests.length = 0;
}

beforeEach(async () => {
  fixture = await CliFixture.open();
  reset();
});

afterEach(() => {
  fixture.close();
  vi.unstubAllEnvs();
});

const rowsOf = (values: Readonly<Record<string, string>>): GivenRow[] =>
  Object.entries(values).map(([key, value]) => ({ key, value }));
const numbered = (count: number): GivenRow[] =>
  Array.from({ length: count }, (_, i) => ({ key: `k${i}`, value: "v" }));

/** A backup stream with one part for each keyspace. Its rows have revision 100. */
function backupOf(keyspaces: Readonly<Record<string, readonly GivenRow[]>>): string {
  const parts = Object.entries(keyspaces).map(([keyspace, rows]) =>
    partLines({ keyspace, revision: 100, at: "noon" }, rows),
  );
  return [...parts.flat(), JSON.stringify({ complete: true, parts: parts.length })].join("\n");
}

const restore = (input: string, flags = "", given: Given = {}): Promise<Outcome> =>
  fixture.kvorum(["restore", "-", ...flags.split(" ").filter(Boolean)], { input, ...given });
const isWrite = ({ method, body }: MockRequest): boolean => method !== "GET" && !body.includes('"get"');
const writes = (): readonly MockRequest[] => fixture.requests.filter(isWrite);

/** Applies the write with this number, counted from 1, and loses its response. */
function loseResponse(number: number): void {
  fixture.respond = (request) => {
    const response = store.respond(request);
    return isWrite(request) && writes().length === number ? "hang up" : response;
  };
}

describe("R99: a restore names a collection that may be inconsistent", () => {
  const rows = rowsOf({ "users!definition": "[]", "users!records/ada": "old" });
  const consistent = backupOf({ default: rows }).replace(
    '"complete":true',
    '$&,"keyspaces":[{"consistent":true}]',
  );
  const warning = /collection users in keyspace default .* call checkIndexes/;

  it.each([
    { name: "a live one", stored: "new", flags: "--overwrite --yes", input: consistent },
    { name: "a live one, with --merge", stored: "new", flags: "--merge", input: consistent },
    { name: "a part", stored: undefined, flags: "--prefix users!records/", input: consistent },
    {
      name: "a source of several times",
      stored: undefined,
      flags: "",
      input: consistent.replace(":true}]", ":false}]"),
    },
  ])("$name", async ({ stored, flags, input }) => {
    if (stored !== undefined) store.set("users!records/ada", stored, { revision: 200 });
    expect(await restore(input, flags)).toMatchObject({ code: 0, err: expect.stringMatching(warning) });
  });

  it("but none that it copies whole from one time, or leaves as it is", async () => {
    expect((await restore(consistent, "--prefix users!")).err).not.toMatch(warning);
    expect((await restore(consistent, "--overwrite --yes")).err).not.toMatch(warning);
  });
});

describe("the counts of a restore are true (R81)", () => {
  it.each([
    { cause: "it had at the backup", revision: 100 },
    { cause: "an earlier restore wrote", revision: 200 },
  ])("after a lost response, with keys that $cause", async ({ revision }) => {
    const rows = numbered(474);
    for (const { key } of rows.slice(186)) store.set(key, "v", { revision });
    loseResponse(1);
    expect((await restore(backupOf({ default: rows }))).out).toBe("restored 186 keys, left 288 unchanged\n");
    expect(store.written).toHaveLength(186);
    expect(fixture.requests.filter(({ url }) => url.includes("/kv?"))).toEqual([]);
  });

  it("after a lost response to an overwrite", async () => {
    for (const key of ["a", "b", "c"]) store.set(key, "old");
    loseResponse(1);
    const input = backupOf({ default: rowsOf({ a: "old", b: "new", d: "new" }) });
    expect((await restore(input, "--overwrite --yes")).out).toBe(
      "restored 2 keys, deleted 1, left 1 unchanged\n",
    );
    expect(store.written).toEqual(["b", "c", "d"]);
  });

  it("a retry does not send a written key again, which a client may have deleted", async () => {
    let failures = 1;
    const error = { status: 503, code: "unavailable", retryable: true, outcome: "not_applied" };
    store.intercept = (_, key) => (key === "k1" && failures-- > 0 ? { error } : undefined);
    expect((await restore(backupOf({ default: numbered(3) }))).out).toBe("restored 3 keys\n");
    expect(writes().map(({ body }) => JSON.parse(body).ops.length)).toEqual([3, 1]);
  });

  it("an accepted request without results may have been written", async () => {
    fixture.respond = (request) => (isWrite(request) ? { body: "<html>" } : store.respond(request));
    expect((await restore(backupOf({ default: numbered(2) }))).err).toContain("2 more may have been written");
  });

  it.each(["a failure", "Ctrl-C"])("with several batches in flight at %s", async (cause) => {
    store.intercept = (_, key) => {
      if (key !== "k4500") return undefined;
      if (cause === "Ctrl-C") return void fixture.stop();
      return { error: { status: 507, code: "storage_full", outcome: "not_applied" } };
    };
    const { code, err } = await restore(backupOf({ default: numbered(12_000) }));
    expect(code).toBe(cause === "Ctrl-C" ? 1 : 5);
    expect(err).toContain(`\n  restored ${store.written.length} keys; they stay`);
    expect(store.written.length).toBeLessThan(12_000);
  });

  it("Ctrl-C ends a wait for input", async () => {
    let stop = (): void => {};
    const onStop = (run: () => void): void => {
      stop = run;
    };
    const blocked = { [Symbol.asyncIterator]: () => ({ next: () => new Promise<never>(() => stop()) }) };
    const items = interruptible({ onStop })(blocked);
    await expect(items[Symbol.asyncIterator]().next()).rejects.toThrow("interrupted");
  });
});

describe("a key keeps the time at which it expires, although its write waits for the token's rate (R85)", () => {
  afterEach(() => vi.useRealTimers());

  it.each([
    { write: "a batch", type: "text/plain" },
    { write: "a single put", type: "text/plain; name=é" },
  ])("in $write", async ({ type }) => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const expires = new Date(Date.now() + 100_000).toJSON();
    const facts = { retryable: true, retry_after_ms: 30_000, outcome: "not_applied" };
    fixture.respond = (request) => {
      if (!isWrite(request)) return store.respond(request);
      if (writes().length === 3) return { body: '{"results":[{}]}' };
      vi.setSystemTime(Date.now() + facts.retry_after_ms);
      return problem(429, "rate_limited", facts);
    };
    const input = backupOf({ default: [{ key: "k", value: "v", content_type: type, expires }] });
    expect((await restore(input)).out).toBe("restored 1 key\n");
    const ttls = writes().map(({ url, body }) => /ttl\W+(\d+)ms/.exec(url + body)?.[1]);
    expect(ttls).toEqual(["100000", "70000", "40000"]);
  });
});

describe("without a flag, the result is the source's state, or nothing changes (R81)", () => {
  const input = backupOf({ default: rowsOf({ open: "1", stock: "9" }), users: rowsOf({ u: "1" }) });

  it.each([
    ["a later value", "stock", {}, "stock in keyspace default differs"],
    ["an earlier value", "stock", { revision: 99 }, "stock in keyspace default differs"],
    ["a key that the source lacks", "shipped", {}, "shipped in keyspace default is not in the source"],
  ])("refuses %s", async (_, key, more, why) => {
    store.set(key, "8", more);
    for (const flags of ["", "--dry-run", "--stream"]) {
      const { code, err } = await restore(input, flags);
      expect([code, err]).toEqual([1, expect.stringMatching(RegExp(`${why}.*--overwrite.*--merge`, "s"))]);
    }
    expect(writes()).toEqual([]);
  });

  it.each(["", "--stream"])("resumes after a failure: %s", async (flags) => {
    const error = { status: 507, code: "storage_full", outcome: "not_applied" };
    store.intercept = (_, key) => (key === "stock" ? { error } : undefined);
    expect((await restore(input, flags)).code).toBe(5);
    store.intercept = () => undefined;
    store.set("lock", "1", { lease: "l" });
    expect(await restore(input, flags)).toEqual({
      code: 0,
      out: "restored 2 keys, left 1 unchanged\n",
      err: "",
    });
    expect(store.written).toEqual(["open", "stock", "u"]);
  });

  it("resumes beside its own keys whose TTLs a delay has extended", async () => {
    const inSeconds = (seconds: number): string => new Date(Date.now() + seconds * 1_000).toJSON();
    const rows = [-1, 600].map((seconds) => ({
      key: `k${seconds}`,
      value: "1",
      expires: inSeconds(seconds),
    }));
    for (const { key } of rows) store.set(key, "1", { expires: inSeconds(660) });
    expect((await restore(backupOf({ default: rows }))).out).toBe("restored 0 keys, left 1 unchanged\n");
  });

  it.each([
    ["a client's value", "8", 1],
    ["the delayed write of an earlier run", "9", 0],
  ])("keeps %s that arrives meanwhile, and fails if it differs", async (_, value, code) => {
    fixture.respond = (request) => {
      if (isWrite(request)) store.set("stock", value, { revision: 99 });
      return store.respond(request);
    };
    expect([(await restore(input)).code, store.values()["stock"]]).toEqual([code, value]);
  });

  it("names --merge if the token may not scan the keyspace", async () => {
    fixture.respond = (request) =>
      request.url.includes("/scan") ? problem(403, "forbidden") : store.respond(request);
    expect([(await restore(input)).err, writes()]).toEqual([expect.stringContaining("--merge"), []]);
  });
});

describe("--merge", () => {
  const input = backupOf({ default: rowsOf({ missing: "1", older: "1", newer: "1", same: "1" }) });
  beforeEach(() => {
    store.set("older", "0", { revision: 99 });
    store.set("newer", "2");
    store.set("same", "1", { revision: 100 });
  });

  it("keeps later writes, and names the flag that replaces them", async () => {
    expect(await restore(input, "--merge")).toEqual({
      code: 0,
      out: "restored 2 keys, kept 1 that are newer in the cluster, left 1 unchanged\n",
      err: expect.stringContaining("pass --overwrite"),
    });
    expect(store.values()).toEqual({ missing: "1", older: "1", newer: "2", same: "1" });
    expect(writes()[0]?.headers["kvorum-action"]).toMatch(/^restore-/);
  });

  it("--dry-run has the counts of the real run", async () => {
    const counts = { restored: 2, newer: 2, unchanged: 1, expired: 0, mixed: ["default"] };
    expect(JSON.parse((await restore(input, "--merge --dry-run --json")).out)).toMatchObject(counts);
    expect(writes()).toEqual([]);
    expect(JSON.parse((await restore(input, "--merge --json")).out)).toEqual(counts);
  });

  it("reads values that do not fit one response", async () => {
    const tooLarge = { error: { status: 413, code: "request_too_large" } };
    let isFull = true;
    store.intercept = (kind, key) => {
      if (kind !== "get" || !(key === "newer" || (key === "same" && isFull))) return undefined;
      isFull &&= key !== "same";
      return tooLarge;
    };
    expect((await restore(input, "--merge")).out).toContain(
      "restored 2 keys, kept 1 that are newer in the cluster, left 1",
    );
  });

  it("works with a token that may not scan the keyspace", async () => {
    fixture.respond = (request) =>
      request.url.includes("/scan") ? problem(403, "forbidden") : store.respond(request);
    expect((await restore(input, "--merge")).out).toContain("restored 2 keys, kept 1 ");
  });
});

describe("--overwrite", () => {
  it("makes the prefix equal to the source with the fewest writes, and changes nothing else", async () => {
    const keys = fc.constantFrom("a", "p", "p/", "p/a", "p/b", "p/c", "p/é", "p/\u{10000}", "p/\uffff", "q");
    const state = fc.dictionary(keys, fc.constantFrom("1", "2"), {
      noNullPrototype: true,
      size: "max",
      maxKeys: 9,
    });
    const within = (values: object, isIn: boolean) =>
      Object.fromEntries(Object.entries(values).filter(([key]) => key.startsWith("p/") === isIn));
    await fc.assert(
      fc.property(state, state, async (given, present: Record<string, string>) => {
        reset();
        const saved: Record<string, string> = { ...given, "p/b": "1" };
        for (const [key, value] of Object.entries(present)) store.set(key, value);
        const { code } = await restore(backupOf({ default: rowsOf(saved) }), "--prefix p/ --overwrite --yes");
        expect([code, store.values()]).toEqual([0, { ...within(present, false), ...within(saved, true) }]);
        const changed = Object.keys(within({ ...saved, ...present }, true));
        expect(store.written.sort()).toEqual(changed.filter((key) => saved[key] !== present[key]).sort());
      }),
      { numRuns: 20 },
    );
  });

  it("compares content types and TTLs, deletes expired keys, and spares leased ones", async () => {
    const inHours = (hours: number): string => new Date(Date.now() + hours * 3_600_000).toJSON();
    store.set("type", "1", { content_type: "text/plain" });
    for (const key of ["ttl", "same", "forever", "expired"]) store.set(key, "1", { expires: inHours(1) });
    store.set("leased", "1", { lease: "l" });
    store.set("outlives", "1", { lease: "l", outlives_lease: true });
    store.set({ base64: "/w==" }, "1");
    const lifetimes = { ttl: 2, same: 1, expired: -1 };
    const rows = Object.entries(lifetimes).map(([key, hours]) => ({
      key,
      value: "1",
      expires: inHours(hours),
    }));
    await restore(
      backupOf({ default: [...rows, ...rowsOf({ type: "1", forever: "1" })] }),
      "--overwrite --yes",
    );
    expect(store.written).toEqual(["expired", "forever", "outlives", "ttl", "type", { base64: "/w==" }]);
    expect(Object.keys(store.values()).sort()).toEqual(["forever", "leased", "same", "ttl", "type"]);
  });

  describe("of two keyspaces", () => {
    const input = backupOf({ users: rowsOf({ u: "1" }), default: rowsOf({ a: "1", b: "1" }) });
    const plan =
      "state as of noon\n" +
      "  users: create the keyspace, add 1 key, replace 0, delete 0\n" +
      "  default: add 1 key, replace 1, delete 1\n";
    beforeEach(() => {
      store.set("a", "2");
      store.set("u2", "2");
    });

    it.each<[string, Given, Partial<Outcome>]>([
      ["--dry-run", {}, { code: 0, out: `${plan}dry run: nothing was changed\n` }],
      ["", {}, { code: 2, err: expect.stringMatching(/delete 1\n.*confirm with --yes/) }],
      ["", { answer: "n" }, { code: 1, err: `${plan}kvorum: nothing was changed\n  no key was restored\n` }],
    ])("shows the counts, and changes nothing without consent: %s %j", async (flag, given, expected) => {
      expect(await restore(input, `--overwrite ${flag}`, given)).toMatchObject(expected);
      expect(writes()).toEqual([]);
    });

    it("keeps the keys that clients write after the comparison", async () => {
      fixture.respond = (request) => {
        if (isWrite(request)) for (const key of ["a", "b", "u2"]) store.set(key, "3");
        return store.respond(request);
      };
      const { out } = await restore(input, "--overwrite", { answer: "y" });
      expect(out).toBe("restored 1 key, deleted 0, kept 3 that are newer in the cluster\n");
      expect([store.values(), store.values("users")]).toEqual([{ a: "3", b: "3", u2: "3" }, { u: "1" }]);
    });

    it("leaves a keyspace alone in which the source lacks the prefix", async () => {
      const { err } = await restore(input, "--overwrite --yes --prefix u");
      expect(err).toContain("default: left as it is");
      expect(store.written).toEqual(["u"]);
    });

    it.each<[string, number, string, Given?]>([
      ["--prefix u2", 3, "the backup has no key that starts with u2"],
      ["--prefix u --keyspace default", 3, "starts with u in keyspace default"],
      ["--keyspace user --into default", 3, "no keyspace user"],
      ["--prefix=", 2, "--prefix is empty"],
      ["--prefix a --prefix b", 2, "more than once"],
      ["", 2, "KVORUM_PREFIX is empty", { environment: { KVORUM_PREFIX: "" } }],
      ["", 2, "KVORUM_KEYSPACE is empty", { environment: { KVORUM_KEYSPACE: "" } }],
      ["", 2, "only on the command line", { environment: { KVORUM_PREFIX: "a" } }],
      ["", 2, "only on the command line", { environment: { KVORUM_KEYSPACE: "users" } }],
      ["--merge", 2, "excludes --merge"],
      ["", 2, "--into is valid only", { environment: { KVORUM_INTO: "a" } }],
      ["--into copy", 2, "pass --keyspace with one of users, default"],
      ["--at 10m", 2, "--at needs an archive"],
      ["--stream", 2, "excludes --stream"],
    ])("sends nothing for %s: %i, %s", async (flags, code, cause, given) => {
      const outcome = await restore(input, `--overwrite --yes ${flags}`, given);
      expect(outcome).toMatchObject({ code, err: expect.stringContaining(cause) });
      expect(fixture.requests).toEqual([]);
    });

    it("prints the command that undoes it in a keyspace with history", async () => {
      store.keyspaces.set("default", { name: "default", history_ms: 1_000 });
      const { err } = await restore(input, "--overwrite --yes");
      const action = writes().at(-1)?.headers["kvorum-action"];
      expect(err).toBe(
        `${plan}To undo this restore: kvorum undo --all --action ${action} --keyspace default\n`,
      );
    });

    it("is not switched on by a variable", async () => {
      const environment = { KVORUM_OVERWRITE: "1", KVORUM_YES: "1" };
      expect((await restore(input, "", { environment })).code).toBe(2);
    });
  });
});

it("ignores a prefix and a keyspace that are configured for other commands", async () => {
  const input = backupOf({ default: rowsOf({ a: "1" }), users: rowsOf({ u: "1", v: "1" }) });
  const environment = { KVORUM_PREFIX: "u", KVORUM_KEYSPACE: "users" };
  expect((await restore(input, "", { environment })).err).toContain("ignoring the prefix");
  expect(store.written).toEqual(["a", "u", "v"]);
});

it("draws a bar on a terminal, and prints a line every ten seconds otherwise", async () => {
  const input = backupOf({ default: numbered(2_000) });
  const error = { status: 503, code: "unavailable", retryable: true, outcome: "not_applied" };
  for (const terminal of [true, false]) {
    reset();
    // The pauses before six retries take 6.3 s.
    let tries = 0;
    store.intercept = (_, key) =>
      (key === "k0" || key === "k1000") && ++tries % 7 > 0 ? { error } : undefined;
    const { err } = await restore(input, "", { terminal });
    if (terminal) expect(err).toMatch(/\[#{12}-{12}\] processed 1000 of 2000 keys.*\r.\[K$/s);
    else expect(err).toBe("processed 2000 of 2000 keys\n");
  }
});

describe("into a keyspace at its size limit (R85)", () => {
  beforeEach(() => {
    store.set("a", "1");
    store.set("extra", "1");
    store.keyspaces.set("default", { name: "default", max_bytes: 1_024, full: true });
    const error = { status: 507, code: "keyspace_full", retryable: false, outcome: "not_applied" };
    store.intercept = (kind) => (kind === "put" ? { error } : undefined);
  });

  it.each([
    ["--merge", "keyspace_full", 1],
    ["--overwrite --yes", "kvorum keyspaces set default --max-bytes", 0],
  ])("a restore %s that adds data changes nothing", async (flags, cause, requests) => {
    const { code, err } = await restore(backupOf({ default: rowsOf({ a: "1", b: "1" }) }), flags);
    expect([code, store.written, writes().length]).toEqual([1, [], requests]);
    for (const text of [cause, "no key was restored"]) expect(err).toContain(text);
  });

  it("an overwrite that only deletes works", async () => {
    expect((await restore(backupOf({ default: rowsOf({ a: "1" }) }), "--overwrite --yes")).code).toBe(0);
    expect(store.values()).toEqual({ a: "1" });
  });
});

describe("from an archive", () => {
  const start = Date.UTC(2026, 0) * 1_000;
  const second = (count: number): number => start + count * 1e6;
  const iso = (count: number): string => new Date(second(count) / 1_000).toJSON();
  let folder: string;
  let archive: ArchiveFixture;
  const fromArchive = (flags: string): Promise<Outcome> =>
    fixture.kvorum(["restore", folder, ...flags.split(" ").filter(Boolean)]);

  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), "kvorum-restore-"));
    archive = await ArchiveFixture.create(new DirectoryStore(folder));
    archive.keyspace("default");
    archive.keyspace("users", { partition: "hash", historyMs: 3_600_000 });
    await archive.base(
      "default",
      [...rowsOf({ a: "0" }), { key: "t", value: "0", expires: iso(25) }],
      second(10),
    );
    await archive.base("users", rowsOf({ u: "0", v: "0" }), second(10), { slots: 8 });
    await archive.segment(second(10));
    await archive.segment(second(20), [{ time: second(20), changes: rowsOf({ a: "1", b: "1" }) }]);
    const changes = [{ key: "a" }, { keyspace: "users", key: "u", value: "2" }];
    await archive.segment(second(30), [{ time: second(30), changes }]);
  });

  afterEach(() => rmSync(folder, { recursive: true }));

  it.each([
    { flag: `--at ${second(20) - 1}`, time: second(20) - 1, values: { a: "0" }, u: "0", expired: 1 },
    { flag: `--at ${iso(20)}`, time: second(20), values: { a: "1", b: "1" }, u: "0", expired: 1 },
    { flag: "", time: second(30), values: { b: "1" }, u: "2", expired: 0 },
  ])("restores the state $flag", async ({ flag, time, values, u, expired }) => {
    store.set("b", "later");
    expect(JSON.parse((await fromArchive(`${flag} --overwrite --yes --json`)).out)).toMatchObject({
      time,
      expired,
    });
    expect([store.values(), store.values("users")]).toEqual([values, { u, v: "0" }]);
  });

  it("creates the target of --into in the source's shape", async () => {
    const { out } = await fromArchive("--keyspace users --prefix u --into copy");
    expect(out).toBe(`restored 1 key, as of ${formatTime(second(30))}\n`);
    expect(writes().map(({ method, url, body }) => [method, url, JSON.parse(body)])).toEqual([
      [
        "POST",
        "/v1/admin/keyspaces",
        { name: "copy", partition: "hash", slots: 8, shards: 1, history_ms: 3_600_000 },
      ],
      ["POST", "/v1/ks/copy/batch", { ops: [{ put: { key: "u", value: "2", if_revision: 0 } }] }],
    ]);
  });

  it("leaves a created keyspace with its history, although the load has failed and is repeated", async () => {
    store.keyspaces.set("default", { name: "default", history_ms: 0 });
    store.intercept = () => ({ error: { status: 507, code: "storage_full", outcome: "not_applied" } });
    expect((await fromArchive("--keyspace users")).code).toBe(5);
    store.intercept = () => undefined;
    expect((await fromArchive("--keyspace users")).code).toBe(0);
    expect(store.keyspaces.get("users")).toMatchObject({ history_ms: 3_600_000 });
  });

  it("rejects a time outside its range, and a missing segment, before any request (R81)", async () => {
    const range = (to: number): string =>
      `restorable: ${formatTime(second(10))} to ${formatTime(second(to))}`;
    for (const at of [9, 31])
      expect(await fromArchive(`--at ${iso(at)}`)).toMatchObject({
        code: 1,
        err: expect.stringContaining(range(30)),
      });
    await archive.segment(second(40));
    await archive.store.remove(segmentName(3));
    const { code, err } = await fromArchive("--overwrite --yes");
    expect([code, fixture.requests]).toEqual([1, []]);
    expect(err).toContain(`is missing\n  ${range(20)}\n  no key was restored`);
  });

  it("uses an older base if the newer one is damaged", async () => {
    const before = await archive.store.list("bases");
    await archive.base("default", rowsOf({ b: "1" }), second(40));
    await archive.segment(second(40));
    const added = (await archive.store.list("bases")).find((name) => !before.includes(name));
    await archive.store.remove(`bases/${added}/000001.ndjson.gz`);
    expect(await fromArchive("")).toMatchObject({
      code: 0,
      err: expect.stringContaining("using an older base"),
    });
    expect(store.values()).toEqual({ b: "1" });
  });

  it("sends nothing if $TMPDIR cannot hold the state (R81)", async () => {
    const changes = numbered(9).map(({ key }) => ({ key, value: "x".repeat(2 ** 20) }));
    await archive.segment(second(40), [{ time: second(40), changes }]);
    vi.stubEnv("TMPDIR", join(folder, "none"));
    expect(await fromArchive("")).toMatchObject({ code: 1, err: expect.stringContaining("set TMPDIR") });
    expect(fixture.requests).toEqual([]);
  });
});
