import { createHash } from "node:crypto";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { evenBoundaries, slotOf } from "#proto";
import { CliFixture, type MockRequest, type MockResponse, ndjson, problem } from "../../testing/fixture.ts";

let fixture: CliFixture;
let folder: string;

beforeEach(async () => {
  fixture = await CliFixture.open();
  folder = mkdtempSync(join(tmpdir(), "kvorum-cli-"));
});

afterEach(() => {
  fixture.close();
  rmSync(folder, { recursive: true });
});

const item = (key: string, revision: number, more: object = {}): object => ({
  key,
  value: `of ${key}`,
  revision,
  content_type: "text/plain",
  ...more,
});

/** @param keyspace - its name, or the fields of the header that describe it */
function partOf(
  keyspace: string | object,
  [start, end]: readonly [string, string],
  ...items: readonly object[]
): string {
  const at = `2026-11-21T09:00:0${start.length}.000Z`;
  const about = typeof keyspace === "string" ? { keyspace, partition: "range" } : keyspace;
  const head = { backup: 1, ...about, start, end, revision: 9, at };
  const lines = ndjson(head, ...items);
  const sha256 = createHash("sha256").update(lines).digest("hex");
  return lines + ndjson({ keys: items.length, sha256 });
}

const first = partOf("default", ["", "62"], item("a", 5), item("aa", 6));
const second = partOf("default", ["62", ""], item("b", 7));
const users = partOf("users", ["", ""]);

/** A cluster of two keyspaces, the first with two shards. */
function serving(request: MockRequest): MockResponse {
  const url = request.url.replace(/[?&](snapshot=s1|at=\d+)$/, "");
  if (url.startsWith("/v1/snapshots")) return { body: '{"id":"s1"}' };
  if (/scan\?.*at=/.test(url)) return problem(410, "compacted");
  if (url === "/v1/admin/keyspaces") {
    const items = [{ name: "default" }, { name: "users" }];
    return { body: JSON.stringify({ items, cursor: null }) };
  }
  const found: Readonly<Record<string, string>> = {
    "/v1/admin/cluster": "{}",
    "/v1/admin/config": '{"max_value_bytes":100}',
    "/v1/backup": first,
    "/v1/backup?part=62": second,
    "/v1/ks/users/backup": users,
  };
  return { body: found[url] ?? "" };
}

const urls = (): readonly string[] => fixture.requests.map(({ url }) => url);

describe("kvorum backup", () => {
  const resumable = (): string[] => ["backup", folder, "--keyspace", "default", "--inconsistent"];

  it("writes all parts of all keyspaces to a directory, and then marks it complete", async () => {
    fixture.respond = serving;
    expect(await fixture.kvorum(["backup", folder, "--inconsistent"])).toEqual({
      code: 0,
      out:
        "default: 3 keys in 2 parts, as of 2026-11-21T09:00:00.000Z to 2026-11-21T09:00:02.000Z\n" +
        "users: 0 keys in 1 part, as of 2026-11-21T09:00:00.000Z\n",
      err: "",
    });
    expect(readdirSync(join(folder, "default"))).toEqual(["000001.ndjson", "000002.ndjson"]);
    expect(readFileSync(join(folder, "default", "000001.ndjson"), "utf8")).toBe(first);
    expect(JSON.parse(readFileSync(join(folder, "backup.json"), "utf8"))).toMatchObject({ parts: 3 });
    const again = await fixture.kvorum(["backup", folder]);
    expect(again).toMatchObject({ code: 1, err: expect.stringContaining("use another directory") });
  });

  it("discards the parts after a failed one, whose shard may have other bounds at the retry (R80)", async () => {
    const merged = partOf("default", ["", ""], item("a", 5), item("b", 7));
    const responses = [first.replace("of aa", "damaged"), merged];
    fixture.respond = (request) =>
      request.url === "/v1/backup?snapshot=s1" ? { body: responses.shift() ?? "" } : serving(request);
    expect((await fixture.kvorum(["backup", folder])).out).toContain("default: 2 keys in 1 part");
    expect(urls()).toContain("/v1/backup?part=62&snapshot=s1");
    expect(readdirSync(join(folder, "default"))).toEqual(["000001.ndjson"]);
    expect(readFileSync(join(folder, "default", "000001.ndjson"), "utf8")).toBe(merged);
  });

  it("reads every part from one snapshot, replaces earlier parts, and deletes the snapshot", async () => {
    let isGone = true;
    fixture.respond = (request) => {
      if (isGone && request.url.includes("part=")) return problem(410, "snapshot_gone");
      return serving(request);
    };
    const failed = await fixture.kvorum(["backup", folder]);
    expect(failed).toMatchObject({ code: 1, err: expect.stringMatching(/snapshot_gone.*--inconsistent/s) });
    expect(urls()).toContain("/v1/snapshots/s1");
    expect(readdirSync(folder)).not.toContain("backup.json");
    isGone = false;
    fixture.requests.length = 0;
    const done = await fixture.kvorum(["backup", folder, "--consistent"]);
    expect(done).toMatchObject({ code: 0, err: expect.stringContaining("replacing the 1 part") });
    expect(urls().slice(2)).toEqual([
      "/v1/snapshots",
      "/v1/admin/keyspaces",
      "/v1/backup?snapshot=s1",
      "/v1/backup?part=62&snapshot=s1",
      "/v1/ks/users/backup?snapshot=s1",
      "/v1/snapshots/s1",
    ]);
  });

  /** A cluster that responds to each request for a snapshot as `open` says. */
  function opening(open: (isForBackup: boolean) => MockResponse | undefined): void {
    fixture.respond = (request) => {
      if (request.url === "/v1/snapshots")
        return open(String(request.body).includes('"backup":true')) ?? { body: '{"id":"s1"}' };
      return serving(request);
    };
  }

  it("tries again if it cannot open its snapshot", async () => {
    let failures = 3;
    opening(() =>
      failures-- > 0 ? problem(503, "unavailable", { retryable: true, retry_after_ms: 5_000 }) : undefined,
    );
    const done = await fixture.kvorum(["backup", folder]);
    expect([done.code, done.err.match(/retrying/g)?.length]).toEqual([0, 3]);
  });

  it("R138: outlasts an outage between two parts, and shows its keys meanwhile", async () => {
    let failures = 8;
    fixture.respond = (request) => {
      fixture.pass(300);
      if (request.url === "/v1/snapshots") return { body: '{"id":"s1"}' };
      return request.url.includes("part=62") && failures-- > 0 ? "hang up" : serving(request);
    };
    const { code, err } = await fixture.kvorum(["backup", folder], { terminal: true });
    expect([code, err.match(/\[Kkvorum: .*; retrying\n/g)?.length]).toEqual([0, 8]);
    expect(err).toMatch(/copied [1-9]\d* keys? in/);
  });

  it("takes a place for backups if no other is free", async () => {
    opening((isForBackup) => (isForBackup ? undefined : problem(409, "conflict")));
    expect(await fixture.kvorum(["backup", folder])).toMatchObject({ code: 0, err: "" });
  });

  it("waits for a place, and reports the limit in the end", async () => {
    opening(() => problem(409, "conflict"));
    const failed = await fixture.kvorum(["backup", folder]);
    expect(failed).toMatchObject({
      code: 1,
      err: expect.stringMatching(/retrying\n.*conflict[^;]*--inconsistent\n$/),
    });
  });

  /** A cluster with key history, whose snapshots fail as `fail` says. */
  function withHistory(fail: (url: string) => MockResponse | undefined, leadMs = 0): void {
    fixture.respond = (request) => {
      const at = /scan\?.*at=(\d+)/.exec(request.url)?.[1];
      if (at === undefined) return fail(request.url) ?? serving(request);
      return Number(at) / 1_000 > Date.now() + 2_000 + leadMs ? problem(400, "bad_parameter") : {};
    };
  }
  const noSnapshot = (url: string) => (url === "/v1/snapshots" ? problem(409, "conflict") : undefined);
  const endsEarly = (url: string) =>
    url.includes("part=62&snapshot") ? problem(410, "snapshot_gone") : undefined;

  it.each([
    ["cannot be opened", noSnapshot],
    ["ends early", endsEarly],
  ])("reads every part at one time of the history if its snapshot %s (R81)", async (_, fail) => {
    withHistory(fail);
    const { code, err } = await fixture.kvorum(["backup", folder]);
    expect([code, err.includes("retrying")]).toEqual([0, false]);
    const times = urls().flatMap((url) => /backup\?.*at=(\d+)/.exec(url)?.[1] ?? []);
    expect(times).toEqual([times[0], times[0], times[0]]);
  });

  it("fails if the history at the present time lacks the writes of a clock that is ahead (R81)", async () => {
    withHistory(endsEarly, 3_600_000);
    expect((await fixture.kvorum(["backup", folder])).code).toBe(1);
  });

  it("does not continue a stream at another instant (R81)", async () => {
    withHistory(endsEarly);
    expect(await fixture.kvorum(["backup", "-"])).toMatchObject({ code: 1, out: first });
  });

  it("has a keyspace that was created before its snapshot opened (R81)", async () => {
    fixture.respond = (request) =>
      fixture.requests.length === 1 ? { body: '{"items":[{"name":"default"}]}' } : serving(request);
    expect((await fixture.kvorum(["backup", folder])).out).toContain("users: 0 keys");
  });

  it("writes no backup whose stored tokens cannot be read", async () => {
    const responses: Readonly<Record<string, MockResponse>> = {
      "/v1/admin/cluster": { body: '{"version":10,"tokens_version":1}' },
      "/v1/admin/hashes": problem(500, "internal"),
    };
    fixture.respond = (request) => responses[request.url] ?? serving(request);
    const { code, err } = await fixture.kvorum(["backup", folder]);
    expect([code === 0, err, readdirSync(folder)]).toEqual([false, expect.stringContaining("internal"), []]);
  });

  it("is narrowed only by the flag, and not by the keyspace of other commands", async () => {
    fixture.respond = serving;
    const environment = { KVORUM_KEYSPACE: "users" };
    expect(await fixture.kvorum(["backup", folder], { environment })).toMatchObject({
      out: expect.stringMatching(/^default: 3 keys.*\nusers: /),
      err: "",
    });
  });

  it("does not try again after a rejection", async () => {
    opening(() => problem(403, "forbidden"));
    expect((await fixture.kvorum(["backup", folder])).code).toBe(1);
    expect(urls().filter((url) => !url.startsWith("/v1/admin"))).toEqual(["/v1/snapshots"]);
  });

  it("writes the same to stdout", async () => {
    fixture.respond = serving;
    const { out } = await fixture.kvorum(["backup", "-"]);
    expect(out.startsWith(first + second + users)).toBe(true);
    expect(JSON.parse(out.slice((first + second + users).length))).toMatchObject({
      complete: true,
      parts: 3,
    });
  });

  it("--inconsistent resumes after the complete parts of an earlier run, and discards a truncated one", async () => {
    const cut = second.slice(0, second.indexOf("\n") + 1);
    fixture.respond = (request) => (request.url.includes("part=") ? { body: cut } : serving(request));
    const broken = await fixture.kvorum(resumable());
    expect(broken).toMatchObject({ code: 1, err: expect.stringContaining("it is cut short") });
    fixture.requests.length = 0;
    fixture.respond = serving;
    expect(await fixture.kvorum(resumable())).toMatchObject({ code: 0 });
    expect(urls()).toEqual(["/v1/admin/keyspaces", "/v1/admin/cluster", "/v1/backup?part=62"]);
  });

  it.each([
    { change: "another origin", before: { origin: 1 }, after: { origin: 2 }, code: 1 },
    { change: "another partition", before: {}, after: { partition: "hash" }, code: 1 },
    { change: "an upgrade", before: {}, after: { origin: 2 }, code: 0 },
  ])("joins parts of one history only (R43): $change", async ({ before, after, code }) => {
    const about = { keyspace: "default", partition: "range" };
    const parts: Readonly<Record<string, string>> = {
      "/v1/backup": partOf({ ...about, ...before }, ["", "62"]),
      "/v1/backup?part=62": partOf({ ...about, ...after }, ["62", ""]),
    };
    fixture.respond = (request) =>
      request.url in parts ? { body: parts[request.url] ?? "" } : serving(request);
    const err = code === 0 ? "" : expect.stringContaining("was recovered or re-created");
    expect(await fixture.kvorum(resumable())).toMatchObject({ code, err });
    expect(readdirSync(folder).includes("backup.json")).toBe(code === 0);
  });

  /** `default` is served up to its second part, and `users` whole. */
  function deleting(clusterAfter: string): (request: MockRequest) => MockResponse {
    let isDeleted = false;
    return (request) => {
      isDeleted ||= request.url.includes("part=");
      if (request.url === "/v1/admin/cluster")
        return { body: JSON.stringify({ cluster_id: isDeleted ? clusterAfter : "c" }) };
      if (request.url.includes("part=")) return problem(404, "no_such_keyspace");
      if (isDeleted && request.url === "/v1/admin/keyspaces") return { body: '{"items":[{"name":"users"}]}' };
      return serving(request);
    };
  }

  it.each(["a directory", "a stream"])(
    "saves the others to %s after a keyspace is deleted (R81)",
    async (kind) => {
      fixture.respond = deleting("c");
      const source = join(folder, "backup");
      const warning = expect.stringContaining("the backup omits keyspace default");
      const { code, out, err } = await fixture.kvorum(["backup", kind === "a stream" ? "-" : source]);
      expect([code, err]).toEqual([0, warning]);
      if (kind === "a stream") writeFileSync(source, out);
      const verified = await fixture.kvorum(["backup", "verify", source, "--json"]);
      expect(verified).toMatchObject({ code: 0, err: warning });
      expect(JSON.parse(verified.out)).toMatchObject({ keyspaces: ["users"], keys: 0, omitted: ["default"] });
    },
  );

  it("does not take another cluster's lack of a keyspace for a deletion (R81)", async () => {
    fixture.respond = deleting("other");
    expect(await fixture.kvorum(["backup", folder])).toMatchObject({ code: 3 });
    expect(readdirSync(folder)).not.toContain("backup.json");
  });

  it("fails for a keyspace that does not exist", async () => {
    fixture.respond = serving;
    expect(await fixture.kvorum(["backup", folder, "--keyspace", "none"])).toMatchObject({ code: 3 });
  });
});

describe("kvorum restore", () => {
  interface Put {
    readonly put: { readonly key: string; readonly if_revision: number; readonly ttl?: string };
  }
  const putsOf = ({ body }: MockRequest): Put["put"][] => JSON.parse(body).ops.map(({ put }: Put) => put);
  /** The revisions of the keys that already exist. */
  const holding =
    (present: Readonly<Record<string, number>>) =>
    (request: MockRequest): MockResponse => {
      if (!request.url.endsWith("/batch")) return serving(request);
      const results = putsOf(request).map(({ key, if_revision }) => {
        const revision = present[key] ?? 0;
        if (revision === if_revision) return { revision: 99 };
        return { error: { status: 412, code: "precondition_failed", revision, retryable: false } };
      });
      return { body: JSON.stringify({ results }) };
    };
  const whole = (...parts: readonly string[]): string =>
    parts.join("") + ndjson({ complete: true, parts: parts.length });

  it("--merge writes missing and older keys, and keeps newer ones", async () => {
    fixture.respond = holding({ aa: 4, b: 8 });
    const restored = await fixture.kvorum(["restore", "-", "--merge"], {
      input: whole(first, second, users),
    });
    expect(restored).toEqual({
      code: 0,
      out: "restored 2 keys, kept 1 that are newer in the cluster\n",
      err: "",
    });
    const puts = fixture.requests.filter(({ url }) => url.endsWith("/batch")).map(putsOf);
    expect(puts.map((some) => some.map(({ key, if_revision }) => `${key}@${if_revision}`))).toEqual([
      ["a@0", "aa@0"],
      ["aa@4"],
      ["b@0"],
    ]);
  });

  it("preserves remaining TTLs, and creates missing keyspaces", async () => {
    const gone = item("gone", 5, { expires: "2020-01-01T00:00:00.000Z" });
    const later = item("later", 5, { expires: new Date(Date.now() + 3_600_000).toISOString() });
    fixture.respond = holding({});
    const input = whole(partOf("jobs", ["", ""], gone, later));
    expect(await fixture.kvorum(["restore", "-"], { input })).toMatchObject({ out: "restored 1 key\n" });
    const made = fixture.requests.find(
      ({ method, url }) => method === "POST" && url === "/v1/admin/keyspaces",
    );
    expect(JSON.parse(made?.body ?? "")).toEqual({
      name: "jobs",
      partition: "range",
      shards: 1,
      history_ms: 0,
    });
    const [put] = fixture.requests.filter(({ url }) => url === "/v1/ks/jobs/batch").flatMap(putsOf);
    expect(Number.parseInt(put?.ttl ?? "", 10)).toBeGreaterThan(3_000_000);
  });

  it("restores nothing from a damaged or incomplete directory", async () => {
    fixture.respond = serving;
    await fixture.kvorum(["backup", folder]);
    const path = join(folder, "default", "000002.ndjson");
    writeFileSync(path, second.replace("of b", "of c"));
    fixture.requests.length = 0;
    expect(await fixture.kvorum(["restore", folder])).toMatchObject({
      code: 1,
      err: `kvorum: ${path}, line 3: the backup is damaged in the part of default from b: its checksum does not match\n  no key was restored\n`,
    });
    rmSync(path);
    expect(await fixture.kvorum(["restore", folder])).toMatchObject({
      code: 1,
      err: expect.stringMatching(/default from b is missing before .*users.*\n {2}no key was restored\n$/),
    });
    rmSync(join(folder, "backup.json"));
    expect(await fixture.kvorum(["restore", folder])).toMatchObject({ code: 1 });
    expect(fixture.requests).toEqual([]);
  });

  it.each([
    ["default/000002.ndjson", "", "is empty"],
    ["default/000002.ndjson", first, "is missing before"],
    ["backup.json", '{"complete":true,"parts":null}', "number of parts"],
  ])("names the altered file %s of a directory (R81)", async (name, text, why) => {
    fixture.respond = serving;
    await fixture.kvorum(["backup", folder]);
    writeFileSync(join(folder, name), text);
    const { code, err } = await fixture.kvorum(["restore", folder]);
    expect([code, err]).toEqual([1, expect.stringContaining(join(folder, name))]);
    expect(err).toContain(why);
  });

  it("restores a resumed backup without the parts that its first run left of another keyspace", async () => {
    fixture.respond = (request) =>
      request.url.includes("users") ? problem(403, "forbidden") : serving(request);
    expect((await fixture.kvorum(["backup", folder])).code).toBe(1);
    fixture.respond = serving;
    expect((await fixture.kvorum(["backup", folder, "--keyspace", "users"])).code).toBe(0);
    expect(await fixture.kvorum(["backup", "verify", folder])).toMatchObject({
      code: 0,
      out: expect.stringContaining("intact: 0 keys of users,"),
    });
  });

  it.each([
    { how: "renamed", relink: false },
    { how: "a link", relink: true },
  ])("finds the parts of a keyspace whose directory is $how", async ({ relink }) => {
    fixture.respond = serving;
    await fixture.kvorum(["backup", folder]);
    mkdirSync(join(folder, "disk"));
    const moved = join(folder, relink ? "disk/parts" : "parts");
    renameSync(join(folder, "default"), moved);
    if (relink) symlinkSync(moved, join(folder, "default"));
    expect((await fixture.kvorum(["backup", "verify", folder])).out).toContain("intact: 3 keys");
  });

  it("detects a keyspace that is missing from the directory", async () => {
    fixture.respond = serving;
    await fixture.kvorum(["backup", folder]);
    rmSync(join(folder, "users"), { recursive: true });
    expect(await fixture.kvorum(["restore", folder])).toMatchObject({
      code: 1,
      err: "kvorum: the backup is damaged: expected 3 parts, found 2\n  no key was restored\n",
    });
  });

  it.each([
    { name: "is cut between parts", rest: "", why: "the backup is cut short" },
    { name: "is cut within a part", rest: second.slice(0, 150), why: "cut short" },
    { name: "is damaged", rest: second.replace("of b", "of c"), why: "checksum" },
    { name: "lacks a part", rest: users, why: "the part of default from b is missing" },
  ])("writes nothing of a stream that $name, and with --stream only its complete parts", async (at) => {
    fixture.respond = holding({});
    const refused = await fixture.kvorum(["restore", "-"], { input: first + at.rest });
    expect(refused).toMatchObject({ code: 1, out: "", err: expect.stringContaining(at.why) });
    expect(fixture.requests).toEqual([]);
    const cut = await fixture.kvorum(["restore", "-", "--stream"], { input: first + at.rest });
    expect(cut).toMatchObject({ code: 1, out: "", err: expect.stringContaining(at.why) });
    expect(cut.err).toContain("\n  restored 2 keys; they stay");
    const puts = fixture.requests.filter(({ url }) => url.endsWith("/batch")).flatMap(putsOf);
    expect(puts.map(({ key }) => key)).toEqual(["a", "aa"]);
  });

  it("counts the keys that a batch wrote before a retry", async () => {
    const present: Record<string, number> = {};
    let rejections = 1;
    fixture.respond = (request) => {
      if (!request.url.endsWith("/batch") || rejections-- <= 0) return holding(present)(request);
      present["a"] = 99;
      const error = { status: 503, code: "unavailable", retryable: true, outcome: "not_applied" };
      return { body: JSON.stringify({ results: [{ revision: 99 }, { error }] }) };
    };
    const input = whole(partOf("default", ["", ""], item("a", 5), item("aa", 6)));
    expect(await fixture.kvorum(["restore", "-"], { input })).toMatchObject({ out: "restored 2 keys\n" });
  });

  const posts = (): readonly MockRequest[] => fixture.requests.filter(({ method }) => method === "POST");
  const created = (): readonly unknown[] =>
    posts().flatMap(({ url, body }) => (url === "/v1/admin/keyspaces" ? [JSON.parse(body)] : []));

  it("restores the shards of a directory together, each in batches of its own (R81)", async () => {
    const items = (prefix: string): object[] => Array.from({ length: 1_001 }, (_, i) => item(prefix + i, 5));
    mkdirSync(join(folder, "default"));
    writeFileSync(join(folder, "default", "000001.ndjson"), partOf("default", ["", "62"], ...items("a")));
    writeFileSync(join(folder, "default", "000002.ndjson"), partOf("default", ["62", ""], ...items("b")));
    writeFileSync(join(folder, "backup.json"), ndjson({ complete: true, parts: 2 }));
    fixture.respond = holding({});
    expect((await fixture.kvorum(["restore", folder])).out).toBe("restored 2002 keys\n");
    expect(posts()).toHaveLength(4);
  });

  it("counts its own writes as restored after a lost response", async () => {
    fixture.respond = (request) => {
      if (request.url.startsWith("/v1/kv?")) return { body: "of a" };
      const results = [{ error: { code: "request_too_large" } }, { value: "a user's" }];
      if (request.body.includes('"get"')) return { body: JSON.stringify({ results }) };
      return request.method === "POST" && posts().length === 1
        ? "hang up"
        : holding({ a: 99, aa: 99 })(request);
    };
    const input = whole(partOf("default", ["", ""], item("a", 5), item("aa", 6)));
    expect((await fixture.kvorum(["restore", "-", "--merge"], { input })).out).toBe(
      "restored 1 key, kept 1 that are newer in the cluster\n",
    );
  });

  it("counts the keys of a batch that failed in part", async () => {
    const failed = (outcome: string): object => ({ error: { status: 507, code: "storage_full", outcome } });
    const results = [{}, failed("not_applied"), {}, failed("unknown")];
    fixture.respond = (request) =>
      request.method === "POST" ? { body: JSON.stringify({ results }) } : serving(request);
    const input = whole(partOf("default", ["", ""], ...["a", "b", "c", "d"].map((key) => item(key, 5))));
    expect(await fixture.kvorum(["restore", "-"], { input })).toMatchObject({
      code: 5,
      err: expect.stringContaining("restored 2 keys; 1 more may have been written"),
    });
  });

  it("changes nothing if a value exceeds max_value_bytes, unless its keyspace is left out", async () => {
    fixture.respond = holding({});
    const input = whole(first, second, partOf("jobs", ["", ""], item("big", 5, { value: "x".repeat(101) })));
    expect(await fixture.kvorum(["restore", "-"], { input })).toEqual({
      code: 1,
      out: "",
      err:
        "kvorum: the value of big in keyspace jobs has 101 bytes, but max_value_bytes of this cluster is 100: " +
        'raise it with "kvorum config set max_value_bytes=101"\n  no key was restored\n',
    });
    expect(posts()).toEqual([]);
    expect((await fixture.kvorum(["restore", "-", "--keyspace", "default"], { input })).out).toBe(
      "restored 3 keys\n",
    );
  });

  it("fails for a keyspace that the backup lacks", async () => {
    const missing = await fixture.kvorum(["restore", "-", "--keyspace", "user"], { input: whole(users) });
    expect(missing).toMatchObject({ code: 3, err: "kvorum: the backup has no keyspace user\n" });
  });

  it("reads a stream that PowerShell saved to a file", async () => {
    fixture.respond = holding({});
    const path = join(folder, "all.ndjson");
    writeFileSync(path, `\ufeff${whole(first, second).replaceAll("\n", "\r\n")}`, "utf16le");
    expect(await fixture.kvorum(["restore", path])).toEqual({ code: 0, out: "restored 3 keys\n", err: "" });
  });

  const jobs = { keyspace: "jobs", partition: "hash", slots: 8, shards: 2, replicas: 5 };
  const withJobs = whole(first, second, partOf(jobs, ["", "0004"]), partOf(jobs, ["0004", ""]));

  it.each([{ flags: [] }, { flags: ["--stream"] }])(
    "creates a keyspace in its saved shape: $flags",
    async ({ flags }) => {
      fixture.respond = holding({});
      expect(await fixture.kvorum(["restore", "-", ...flags], { input: withJobs })).toMatchObject({
        code: 0,
      });
      expect(created()).toEqual([
        { name: "jobs", partition: "hash", slots: 8, shards: 2, replicas: 5, history_ms: 0 },
      ]);
    },
  );

  it("writes no key if a keyspace cannot be created", async () => {
    fixture.respond = (request) => (request.method === "POST" ? problem(409, "blocked") : serving(request));
    const { code, err } = await fixture.kvorum(["restore", "-"], { input: withJobs });
    expect(code).toBe(1);
    expect(err).toContain("kvorum keyspaces create jobs --partition hash --slots 8 --shards 2 --replicas 5");
    expect(posts().map(({ url }) => url)).toEqual(["/v1/admin/keyspaces"]);
  });

  it("warns if an existing keyspace has another shape", async () => {
    const items = [{ name: "jobs", partition: "hash", slots: 256, shards: 2, replicas: 5 }];
    fixture.respond = (request) =>
      request.url === "/v1/admin/keyspaces" ? { body: JSON.stringify({ items }) } : holding({})(request);
    expect(await fixture.kvorum(["restore", "-"], { input: withJobs })).toMatchObject({
      code: 0,
      err: "kvorum: warning: keyspace jobs exists and keeps its slots 256 (backup: 8)\n",
    });
  });

  it.each([
    { slots: 1, shards: 1, keys: 20 },
    { slots: 16, shards: 1, keys: 20 },
    { slots: 256, shards: 1, keys: 0 },
    { slots: 1_024, shards: 3, keys: 0 },
    { slots: 65_536, shards: 2, keys: 20 },
  ])(
    "infers $slots slots and $shards shards from an old backup of $keys keys",
    async ({ slots, shards, keys }) => {
      const all = Array.from({ length: keys }, (_, i) => `k${i}`)
        .sort()
        .map((key) => ({ key, slot: slotOf(Buffer.from(key), slots) }))
        .sort((a, b) => a.slot - b.slot);
      const bounds = evenBoundaries(slots, shards).map((bound) => Buffer.from(bound).toString("hex"));
      const parts = bounds.slice(1).map((end, i) => {
        const start = bounds[i] ?? "";
        const own = all.filter(
          ({ slot }) => slot >= Number(`0x0${start}`) && (end === "" || slot < Number(`0x${end}`)),
        );
        return partOf(
          { keyspace: "jobs", partition: "hash" },
          [start, end],
          ...own.map(({ key }) => item(key, 5)),
        );
      });
      fixture.respond = holding({});
      await fixture.kvorum(["restore", "-"], { input: whole(...parts) });
      expect(created()).toEqual([{ name: "jobs", partition: "hash", slots, shards, history_ms: 0 }]);
    },
  );
});
