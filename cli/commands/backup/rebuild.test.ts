// @module-tag slow

import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { DirectoryStore, openArchive, Restorer } from "#backup";
import { ArchiveFixture, keyFileOf, newKey, oldKey, partLines, stateAt } from "#backup/testing";
import type { FirstHistory } from "#node/config";
import { ServedCluster } from "#node/served-cluster";
import { CliFixture, type Given, type Outcome } from "../../testing/fixture.ts";

const folder = mkdtempSync(join(tmpdir(), "kvorum-rebuild-"));
afterAll(() => rmSync(folder, { recursive: true }));
const hourMicros = 3_600_000_000;
const failure = (text: string) => ({ code: 1, err: expect.stringContaining(text) });
const success = (text: string) => ({ code: 0, out: expect.stringContaining(text) });

/** A cluster without a token file, so that a request without a token is an administrator's. */
class Site {
  readonly cluster: ServedCluster;
  url = "";

  private constructor(isClosed: boolean, history: FirstHistory) {
    this.cluster = new ServedCluster("hash", 2, 1, isClosed ? { isClosed, seed: 12, ...history } : history);
  }

  static async start(state: "open" | "closed", history: FirstHistory = {}): Promise<Site> {
    const site = new Site(state === "closed", history);
    const { front, nodes, clock } = site.cluster;
    // The commands read the real clock, for idempotency keys and for the start of an archive.
    const offsetMicros = Date.now() * 1_000 + 30_000_000;
    clock.wallMicros = () => offsetMicros + Math.floor(clock.nowMs() * 1_000);
    for (const { services } of [front, ...nodes.values()]) services.tokens.start();
    site.url = await site.cluster.listen({ storedTokens: front.services.tokens.table });
    return site;
  }

  static async forTest(state: "open" | "closed", history: FirstHistory = {}): Promise<Site> {
    const site = await Site.start(state, history);
    onTestFinished(() => site.cluster.close());
    return site;
  }

  async kvorum(line: string, given: Given = {}): Promise<Outcome> {
    return this.#run(await CliFixture.open(), line, given);
  }

  #run(cli: CliFixture, line: string, given: Given): Promise<Outcome> {
    cli.close();
    const environment = { KVORUM_URL: this.url, ...given.environment };
    return this.cluster.settled(
      cli.kvorum(line.replace("DIR", folder).split(" "), { ...given, environment }),
    );
  }

  async json(line: string) {
    const { code, out, err } = await this.kvorum(`${line} --json`);
    expect(code, err).toBe(0);
    return JSON.parse(out);
  }

  admin(path: string, method = "GET", body?: object) {
    const sent = body && { headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
    const request = fetch(`${this.url}/v1/admin/${path}`, { method, ...sent });
    return this.cluster.settled(request.then(async (response) => JSON.parse(await response.text())));
  }

  async secret(name: string, role: string): Promise<string> {
    return (await this.admin("tokens", "POST", { name, grants: [{ role }] })).secret;
  }

  /** Runs a follower until a condition holds. */
  async follow(line: string, condition: () => Promise<void>): Promise<Outcome> {
    const cli = await CliFixture.open();
    // Only a flag narrows an archive or a standby.
    const running = this.#run(cli, line, { environment: { KVORUM_KEYSPACE: "default" } });
    const ended = running.then(({ err }) => Promise.reject(new Error(`the follower has exited: ${err}`)));
    await Promise.race([vi.waitFor(condition, { timeout: 30_000 }), ended]).finally(() => cli.stop());
    return running;
  }
}

/** A backup stream as releases up to 0.6.0 wrote it. */
function backupOf(
  keyspaces: Readonly<Record<string, Readonly<Record<string, string>>>>,
  revision = 100,
): Given {
  const parts = Object.entries(keyspaces).map(([keyspace, values]) => {
    const rows = Object.entries(values).map(([key, value]) => ({ key, value }));
    return partLines({ keyspace, revision, at: `revision ${revision}` }, rows);
  });
  return { input: [...parts.flat(), JSON.stringify({ complete: true, parts: parts.length })].join("\n") };
}

describe("in a cluster whose new keyspaces inherit its history", () => {
  const own = { historyMs: 3_600_000, prefersHistory: true } as const;
  const windowsOf = async (site: Site) => {
    const { items }: { items: { name: string; history_ms: number }[] } = await site.admin("keyspaces");
    return Object.fromEntries(items.map(({ name, history_ms }) => [name, history_ms]));
  };
  beforeAll(async () => {
    const source = await Site.start("open");
    await source.admin("keyspaces", "POST", { name: "kept", shards: 1, history_ms: 60_000 });
    await source.admin("keyspaces", "POST", { name: "none", shards: 1 });
    await source.follow("backup DIR/windows --follow --interval 200ms", async () => {
      const archive = await openArchive(new DirectoryStore(join(folder, "windows")));
      expect(archive.restorableRanges()).not.toEqual([]);
      expect(archive.index.configuration).toBeDefined();
    });
    await source.cluster.close();
  }, 60_000);

  it.each([
    ["restore", "open", own.historyMs],
    ["rebuild", "closed", 0],
  ] as const)(
    "a %s creates keyspaces with the history of their source",
    async (command, state, ofDefault) => {
      const site = await Site.forTest(state, own);
      await site.json(`${command} DIR/windows`);
      expect(await windowsOf(site)).toEqual({ default: ofDefault, kept: 60_000, none: 0 });
    },
  );

  it.each([
    ["--follow", { default: own.historyMs, kept: own.historyMs, none: 0 }],
    ["--follow --with-configuration", { default: 0, kept: 60_000, none: 0 }],
  ])("a standby with %s keeps no history where the source has none", async (flags, windows) => {
    const site = await Site.forTest("closed", own);
    await site.kvorum("open");
    const hasWindows = async () => expect(await windowsOf(site)).toEqual(windows);
    expect((await site.follow(`restore DIR/windows ${flags}`, hasWindows)).code).toBe(0);
  });
});

describe("a cluster's configuration (R95)", () => {
  let source: Site;
  let app = "";
  const options = { name: "users", tier: "auto", history_ms: 60_000, max_bytes: 2 ** 20 };
  const large = "v".repeat(1_500_000);
  const archived = async (name: string) => await openArchive(new DirectoryStore(join(folder, name)));
  beforeAll(async () => {
    source = await Site.start("open");
    await source.admin("config", "PATCH", { max_value_bytes: 2_000_000, max_open_snapshots: 7 });
    await source.kvorum("put large", { input: large });
    await source.admin("config", "PATCH", { max_value_bytes: 1_200_000 });
    await source.admin("keyspaces", "POST", { ...options, shards: 1 });
    await source.admin("keyspaces/default", "PATCH", { history_ms: 120_000 });
    await source.kvorum("put ada 1 --keyspace users");
    await source.secret("revoked", "read");
    await source.follow("backup DIR/archive --follow --interval 200ms", async () => {
      const archive = await archived("archive");
      expect(archive.restorableRanges()).not.toEqual([]);
      if (app === "") {
        app = await source.secret("app", "write");
        await source.admin("tokens/revoked", "DELETE");
      }
      expect(archive.index.configuration?.tokens?.map(({ name }) => name)).toEqual(["app"]);
    });
    await source.kvorum("backup DIR/backup");
  }, 60_000);
  afterAll(() => source.cluster.close());

  async function expectConfiguration(site: Site, maxValueBytes: number): Promise<void> {
    expect(await site.admin("config")).toMatchObject({
      max_value_bytes: maxValueBytes,
      max_open_snapshots: 7,
    });
    expect((await site.admin("keyspaces")).items).toMatchObject([{ history_ms: 120_000 }, options]);
    expect(await site.admin("hashes")).toEqual(await source.admin("hashes"));
  }

  it("is hidden in an encrypted backup, and rebuilt from that only with its key (R96)", async () => {
    const given = { files: { right: keyFileOf(oldKey), wrong: keyFileOf(newKey) } };
    await source.kvorum("backup DIR/encrypted --encryption-key-file right", given);
    expect(readFileSync(join(folder, "encrypted", "backup.json"), "latin1")).not.toContain("max_value_bytes");
    const site = await Site.forTest("closed");
    const before = await site.admin("config");
    const line = "rebuild DIR/encrypted --encryption-key-file";
    expect(await site.kvorum("rebuild DIR/encrypted")).toMatchObject(failure("is encrypted"));
    expect(await site.kvorum(`${line} wrong`, given)).toMatchObject(failure("no key in wrong decrypts"));
    expect(await site.admin("cluster")).not.toHaveProperty("rebuild_source");
    expect(await site.admin("config")).toEqual(before);
    expect(await site.kvorum(`${line} right`, given)).toMatchObject(
      success("--follow --encryption-key-file"),
    );
    expect(await site.admin("hashes")).toEqual(await source.admin("hashes"));
  });

  it.each(["archive", "backup"])(
    "is rebuilt from its %s, with a value above the latest limit",
    async (name) => {
      const site = await Site.forTest("closed");
      expect(await site.kvorum("status")).toMatchObject(success("until kvorum rebuild has finished"));
      expect(await site.kvorum("doctor")).toMatchObject({
        code: 1,
        out: expect.stringMatching(/failed +closed/),
      });
      expect(await site.kvorum(`backup verify DIR/${name}`)).toMatchObject(success("and 1 stored token"));
      expect(await site.json(`rebuild DIR/${name}`)).toMatchObject({ keys: 2, tokens: 1, not_restored: [] });
      await expectConfiguration(site, 1_200_000);
      expect(await site.kvorum(`get ada --keyspace users --token ${app}`)).toMatchObject(success("1"));
      expect(await site.kvorum("get large")).toMatchObject(success(large));
      await site.kvorum("del ada --keyspace users");
      expect(await site.kvorum(`rebuild DIR/${name}`)).toMatchObject(success("nothing was changed"));
      expect((await site.kvorum("get ada --keyspace users")).code).toBe(3);
    },
  );

  it("is followed by a standby on request", async () => {
    const site = await Site.forTest("closed");
    expect(await site.kvorum("standby")).toMatchObject(success("closed to clients"));
    expect(await site.kvorum("open")).toMatchObject(success("is open"));
    await site.admin("config", "PATCH", { max_value_bytes: 1_600_000 });
    const line = "restore DIR/archive --follow --with-configuration";
    expect((await site.follow(line, () => expectConfiguration(site, 1_600_000))).code).toBe(0);
    expect(await site.kvorum(`get ada --keyspace users --token ${app}`)).toMatchObject(success("1"));
  });

  it("is not given to a standby that was promoted while its replayer waited for the store (R82)", async () => {
    const site = await Site.forTest("closed");
    await site.kvorum("open");
    await site.admin("config", "PATCH", { max_value_bytes: 1_600_000 });
    const store = new DirectoryStore(join(folder, "archive"));
    const { read } = DirectoryStore.prototype;
    const spy = vi.spyOn(DirectoryStore.prototype, "read").mockImplementation(async (name) => {
      if ((await site.admin("standby")).state === "following") {
        await site.admin("promote", "POST", { force: true });
        await site.admin("config", "PATCH", { max_open_snapshots: 9 });
        await site.admin("keyspaces/users", "PATCH", { history_ms: 600_000 });
      }
      return read.call(store, name);
    });
    onTestFinished(() => spy.mockRestore());
    const line = "restore DIR/archive --follow --with-configuration";
    expect(await site.kvorum(line)).toMatchObject(success("was promoted"));
    expect(await site.admin("config")).toMatchObject({ max_open_snapshots: 9 });
    expect((await site.admin("keyspaces")).items[1]).toMatchObject({ history_ms: 600_000 });
  });

  it("lacks the tokens only on request, or in an archive that reports it", async () => {
    const line = `backup DIR/lacking --follow --interval 200ms --token ${app}`;
    for (const rejected of [`backup DIR/none --token ${app}`, line])
      expect(await source.kvorum(rejected)).toMatchObject(failure("or pass --without-tokens"));
    expect(["none", "lacking"].filter((name) => existsSync(join(folder, name)))).toEqual([]);
    const isRestorable = async () => expect((await archived("lacking")).restorableRanges()).not.toEqual([]);
    expect((await source.follow(`${line} --without-tokens`, isRestorable)).err).not.toContain(
      "stored tokens",
    );
    const isReported = async () =>
      expect(JSON.stringify(await source.admin("archives"))).toContain("the stored tokens cannot be saved");
    expect((await source.follow(line, isReported)).err).toContain("warning: the stored tokens");
    expect(await source.kvorum("backup verify DIR/lacking")).toMatchObject(
      failure("lacks the stored tokens"),
    );
    expect(await source.json("backup verify DIR/lacking --without-tokens")).toMatchObject({
      lacks_tokens: true,
    });

    const token = await source.secret("archiver", "backup");
    await source.follow(line.replace(app, token), async () =>
      expect((await archived("lacking")).index.configuration?.tokens).toHaveLength(2),
    );
    expect(await source.kvorum("backup verify DIR/lacking")).toMatchObject(success("2 stored tokens"));
    await source.admin("tokens/archiver", "DELETE");
  });

  it("has the tokens only in a whole backup, and the rebuild lists the rest", async () => {
    const hash = (await source.admin("hashes")).tokens[0].sha256;
    expect((await source.kvorum("backup DIR/printed --json")).out).not.toContain(hash);
    expect((await source.kvorum("backup - --keyspace users")).out).not.toContain(hash);
    const { out } = await source.kvorum("backup - --inconsistent --without-tokens");
    expect(out).not.toContain(hash);
    const site = await Site.forTest("closed");
    expect(await site.kvorum("backup verify -", { input: out })).toMatchObject(success("but not the stored"));
    await site.admin("config", "PATCH", { placement_replicas: 1 });
    const rebuilt = await site.kvorum("rebuild -", { input: out });
    expect(rebuilt).toMatchObject(success("stored tokens: the source was written without them"));
    expect(rebuilt.out).toContain("placement_replicas=3: this cluster keeps its 1");
    expect(rebuilt.out).toContain("a transaction may be incomplete");
  });

  it("has a checksum in a backup", async () => {
    await source.kvorum("backup DIR/damaged");
    const path = join(folder, "damaged/backup.json");
    writeFileSync(path, readFileSync(path, "utf8").replace('"role":"write"', '"role":"admin"'));
    expect(await source.kvorum("backup verify DIR/damaged")).toMatchObject(failure("checksum"));
  });

  it("lets a restore name the keyspace that only an older backup had", async () => {
    const site = await Site.forTest("open");
    await site.admin("config", "PATCH", { max_value_bytes: 2_000_000 });
    await site.kvorum("restore -", backupOf({ dropped: { a: "1" } }));
    expect(await site.kvorum("restore DIR/backup")).toMatchObject(failure("keyspace dropped has keys"));
    expect(await site.json("restore DIR/backup --overwrite --yes")).toMatchObject({ mixed: ["dropped"] });
  });
});

describe("a rebuild (R95)", () => {
  const older = backupOf({ default: { a: "old", b: "old" }, dropped: { a: "old" } });
  const latest = backupOf({ default: { a: "new", c: "new" } }, 200);

  /** Fails the rebuild after its keys are written. */
  async function interrupt(site: Site, backup: Given): Promise<void> {
    const { router } = site.cluster.front;
    const admin = router.admin.bind(router);
    const spy = vi.spyOn(router, "admin").mockImplementation((request, timeoutMs, done) => {
      if (request.operation !== "tokens.import") admin(request, timeoutMs, done);
      else done({ kind: "error", code: "conflict", detail: "interrupted" });
    });
    expect(await site.kvorum("rebuild -", backup)).toMatchObject(failure("repeat the command to resume"));
    spy.mockRestore();
    expect((await site.kvorum("get a --timeout 1s")).code).toBe(5);
  }

  it("resumes, and stays closed until then", async () => {
    const site = await Site.forTest("closed");
    await interrupt(site, latest);
    expect(await site.kvorum("open")).toMatchObject(failure("has not finished"));
    expect(await site.kvorum("status")).toMatchObject(success("repeat it if it has stopped"));
    const resumed = await site.kvorum("rebuild -", latest);
    expect(resumed).toMatchObject(success("2 keys in 1 keyspace"));
    expect(resumed.out).toContain("settings, size limits and stored tokens: the source has none");
    expect(site.cluster.values("a", "c")).toEqual(["new", "new"]);
  });

  it("leaves nothing of another source, and replaces that only on request", async () => {
    const site = await Site.forTest("closed");
    await interrupt(site, older);
    expect(await site.kvorum("rebuild -", latest)).toMatchObject(failure("--overwrite"));
    expect((await site.kvorum("rebuild - --overwrite", latest)).code).toBe(0);
    expect(site.cluster.values("a", "b", "c")).toEqual(["new", undefined, "new"]);
    expect((await site.admin("keyspaces")).items).toMatchObject([{ name: "default" }]);
    expect(await site.kvorum("rebuild - --overwrite", older)).toMatchObject(failure("nothing was changed"));
  });

  it.each([
    ["in a keyspace of its source", backupOf({ default: { b: "old" } })],
    ["in another keyspace", backupOf({ dropped: { b: "old" } })],
  ])("does not open with the keys of a replaced rebuild that still runs: %s", async (_, replaced) => {
    const site = await Site.forTest("closed");
    const { restoreOne } = Restorer.prototype;
    const spy = vi.spyOn(Restorer.prototype, "restoreOne");
    onTestFinished(() => spy.mockRestore());
    let second: Outcome | undefined;
    // The first rebuild loads its keys after the second one has loaded its own.
    spy.mockImplementationOnce(async function (this: Restorer, section) {
      const loadFirst = () => restoreOne.call(this, section);
      spy.mockImplementationOnce(function (this: Restorer, own) {
        return restoreOne.call(this, own).then(loadFirst);
      });
      second = await site.kvorum("rebuild - --overwrite", latest);
    });
    expect((await site.kvorum("rebuild -", replaced)).code).toBe(1);
    expect(second).toMatchObject(failure("another process has written keys"));
    expect((await site.kvorum("rebuild -", latest)).code).toBe(0);
    expect(site.cluster.values("a", "b", "c")).toEqual(["new", undefined, "new"]);
    expect((await site.admin("keyspaces")).items).toMatchObject([{ name: "default" }]);
  });

  it("empties the default keyspace if only the replaced source had it", async () => {
    const site = await Site.forTest("closed");
    await interrupt(site, older);
    expect(await site.kvorum("rebuild - --overwrite", backupOf({ other: { a: "1" } }, 300))).toMatchObject(
      success("the keys of keyspace default: the source lacks it"),
    );
    expect(site.cluster.values("a", "b")).toEqual([undefined, undefined]);
  });

  it("needs an admin token and a cluster without keys, which may be open", async () => {
    const site = await Site.forTest("open");
    const writer = await site.secret("writer", "write");
    expect(await site.kvorum(`rebuild - --token ${writer}`, latest)).toMatchObject(failure("needs admin"));
    await site.kvorum("put invoices 1");
    expect(await site.kvorum("rebuild -", latest)).toMatchObject(failure("has keys in keyspace default"));
    expect((await site.kvorum("del invoices")).code).toBe(0);
    expect((await site.kvorum("rebuild -", latest)).code).toBe(0);
    expect(await site.kvorum(`get a --token ${writer}`)).toMatchObject(success("new"));
  });

  it("rejects a stored token of the lost cluster without waiting for the new one", async () => {
    const token = await (await Site.forTest("open")).secret("old", "admin");
    const { code, err } = await (await Site.forTest("closed")).kvorum(`rebuild - --token ${token}`, latest);
    expect([code, err]).toEqual([1, expect.stringContaining("use an admin token of its token file")]);
    expect(err).not.toContain("waiting");
  });

  it("changes nothing in a cluster that was opened and written during the verification", async () => {
    const site = await Site.forTest("closed");
    const store = new DirectoryStore(join(folder, "opened"));
    const archive = await ArchiveFixture.create(store);
    archive.keyspace("default");
    await archive.base("default", [{ key: "a", value: "1" }], 100);
    await archive.segment(200);
    const read = store.read.bind(store);
    const spy = vi.spyOn(DirectoryStore.prototype, "read").mockImplementation(async (name) => {
      if (name.startsWith("bases/")) {
        spy.mockRestore();
        await site.kvorum("open");
        await site.kvorum("put a client");
      }
      return read(name);
    });
    expect(await site.kvorum("rebuild DIR/opened")).toMatchObject(failure("nothing was changed"));
    expect(await site.kvorum("get a")).toMatchObject(success("client"));
  });

  it("drops the writes after a keyspace without a base only on request, and can add them", async () => {
    const site = await Site.forTest("closed");
    const archive = await ArchiveFixture.create(new DirectoryStore(join(folder, "gap")));
    archive.keyspace("default");
    await archive.base("default", [{ key: "invoices", value: "1" }], 100);
    await archive.segment(200);
    archive.keyspace("users");
    await archive.segment(300, [{ time: 250, changes: [{ key: "invoices", value: "125" }] }]);
    const open = await Site.forTest("open");
    expect(await open.kvorum("restore DIR/gap")).toMatchObject(failure("to restore without them, pass --at"));
    const { code, err } = await site.kvorum("rebuild DIR/gap");
    expect(code).toBe(1);
    expect(await site.admin("cluster")).not.toHaveProperty("rebuild_source");
    expect((await site.kvorum(`rebuild DIR/gap ${/--at [^;]+/.exec(err)?.[0]}`)).code).toBe(0);
    expect(site.cluster.values("invoices")).toEqual(["1"]);
    const flags = /restore (--.*) restores/.exec(err)?.[1]?.replace("NAME", "default");
    expect((await site.kvorum(`restore DIR/gap ${flags} --yes`)).code).toBe(0);
    expect(site.cluster.values("invoices")).toEqual(["125"]);
  });

  it("lists the other keyspaces as not restored from a partial archive of release 0.6.0", async () => {
    const site = await Site.forTest("closed");
    const archive = await ArchiveFixture.create(new DirectoryStore(join(folder, "partial")), "default");
    archive.keyspace("default");
    await archive.base("default", [], 100);
    await archive.segment(200);
    expect(await site.kvorum("rebuild DIR/partial")).toMatchObject(success("has only keyspace default"));
  });

  it("changes nothing if its source is damaged", async () => {
    const site = await Site.forTest("closed");
    const input = String(latest.input).replace("new", "bad");
    expect(await site.kvorum("rebuild -", { input })).toMatchObject(failure("damaged"));
    expect(await site.admin("cluster")).not.toHaveProperty("rebuild_source");
  });
});

describe("on a clock that is an hour slow, revisions exceed those of the lost cluster (R95)", () => {
  /** @returns the archive's end */
  async function archiveAhead(site: Site, name: string): Promise<number> {
    const end = site.cluster.clock.wallMicros() + hourMicros;
    const archive = await ArchiveFixture.create(new DirectoryStore(join(folder, name)));
    archive.keyspace("default");
    await archive.base("default", [{ key: "a", value: "1" }], end - 2_000);
    await archive.segment(end, [{ time: end - 1, changes: [{ key: "a", value: "2" }] }]);
    return end;
  }

  async function expectAbove(site: Site, end: number): Promise<void> {
    expect(site.cluster.values("a")).toEqual(["2"]);
    // The lost cluster has issued revisions after the end of its archive.
    for (const key of "abcdef") expect((await site.json(`put ${key} 3`)).revision).toBeGreaterThan(end + 1e7);
  }

  it("after a rebuild", async () => {
    const site = await Site.forTest("closed");
    const end = await archiveAhead(site, "rebuilt");
    const { code, err } = await site.kvorum("rebuild DIR/rebuilt");
    expect([code, err.match(/revisions were raised/g)?.length]).toEqual([0, 1]);
    await expectAbove(site, end);
  });

  it("and a rebuild is rejected if the clock is more than a day slow", async () => {
    const site = await Site.forTest("closed");
    const backup = backupOf({ default: { a: "1" } }, site.cluster.clock.wallMicros() + 25 * hourMicros);
    expect(await site.kvorum("rebuild -", backup)).toMatchObject(failure("correct the clocks"));
    expect(await site.admin("cluster")).not.toHaveProperty("rebuild_source");
  });

  it("and a new archive has every write, while keyspaces come and go", async () => {
    const site = await Site.forTest("closed");
    const revision = site.cluster.clock.wallMicros() + 20 * hourMicros;
    await site.kvorum("rebuild -", backupOf({ default: { a: "1" }, users: { a: "1" } }, revision));
    const rebuilt = { default: { a: "1" }, users: { a: "1" } };
    const written = { ...rebuilt, default: { a: "1", b: "2999" } };
    const rows = Array.from({ length: 3_000 }, (_, i) => JSON.stringify({ key: "b", value: String(i) }));
    /** Each state, and the command that follows once it is archived. */
    const steps: (readonly [object, string?])[] = [
      [rebuilt, "import --allow repeats"],
      [written, "keyspaces create new --shards 1"],
      [{ ...written, new: {} }, "keyspaces rm users --yes"],
      [{ default: written.default, new: {} }],
    ];
    const { err } = await site.follow("backup DIR/raised --follow --interval 200ms", async () => {
      const [state, next] = steps[0] ?? [];
      const archive = await openArchive(new DirectoryStore(join(folder, "raised")));
      expect(await stateAt(archive, "latest")).toEqual(state);
      if (next === undefined) return;
      expect(await site.kvorum(next, { input: rows.join("\n") })).toMatchObject({ code: 0 });
      steps.shift();
      expect.fail("the next state is not archived yet");
    });
    expect(err).not.toContain("stands still");
    expect(site.cluster.clock.wallMicros()).toBeLessThan(revision);
  }, 60_000);

  it("after a promotion", async () => {
    const site = await Site.forTest("open");
    const end = await archiveAhead(site, "promoted");
    await site.follow("restore DIR/promoted --follow", async () => {
      expect((await site.admin("standby")).position.time).toBe(end);
    });
    expect(await site.kvorum("promote --yes --force")).toMatchObject({
      code: 0,
      err: expect.stringContaining("revisions were raised"),
    });
    await expectAbove(site, end);
  });
});

describe("a restore (R95)", () => {
  it("does not revert later writes when it is repeated on a clock that is an hour slow", async () => {
    const site = await Site.forTest("open");
    const revision = site.cluster.clock.wallMicros() + hourMicros;
    const backup = backupOf({ default: { a: "old", b: "old" }, users: { a: "old" } }, revision);
    await site.kvorum("put b later");
    expect(await site.kvorum("restore - --merge", backup)).toMatchObject(success("restored 2 keys, kept 1"));
    for (const keyspace of ["default", "users"])
      expect((await site.json(`put a later --keyspace ${keyspace}`)).revision).toBeGreaterThan(revision);
    expect(await site.kvorum("restore - --merge", backup)).toMatchObject(success("restored 0 keys, kept 3"));
    expect(site.cluster.values("a", "b")).toEqual(["later", "later"]);
  });

  it.each([
    ["with a write token", "write", 1],
    ["more than a day ahead", "admin", 25],
  ])("that cannot raise the revisions, %s, warns and keeps later writes", async (_, role, hours) => {
    const site = await Site.forTest("open");
    const backup = backupOf({ default: { a: "old" } }, site.cluster.clock.wallMicros() + hours * hourMicros);
    const line = `restore - --merge --token ${await site.secret("app", role)}`;
    expect(await site.kvorum(line, backup)).toMatchObject({
      ...success("restored 1 key"),
      err: expect.stringContaining("its revisions cannot be raised"),
    });
    await site.kvorum("put a later");
    expect(await site.kvorum(line, backup)).toMatchObject(success("restored 0 keys"));
  });

  it("and a rebuild take --at now for the latest state of an archive", async () => {
    const archive = await ArchiveFixture.create(new DirectoryStore(join(folder, "now")));
    archive.keyspace("default");
    await archive.base("default", [], 100);
    await archive.segment(200, [{ time: 150, changes: [{ key: "a", value: "1" }] }]);
    for (const command of ["restore", "rebuild"]) {
      const site = await Site.forTest("open");
      expect((await site.kvorum(`${command} DIR/now --at now`)).code).toBe(0);
      expect(site.cluster.values("a")).toEqual(["1"]);
    }
  });

  it("of the latest backup after an older one is refused, and a merge reports the mixture, also of deleted keys alone", async () => {
    const site = await Site.forTest("open");
    const older = backupOf({ default: { a: "1", deleted: "1" } });
    expect((await site.kvorum("restore -", older)).err).not.toContain("mixture");
    expect((await site.kvorum("restore -", older)).err).not.toContain("mixture");
    const latest = backupOf({ default: { a: "1", added: "1" } }, 200);
    expect(await site.kvorum("restore -", latest)).toMatchObject(
      failure("deleted in keyspace default is not"),
    );
    for (const flags of [" --dry-run", ""])
      expect((await site.kvorum(`restore - --merge${flags}`, latest)).err).toContain(
        "mixture: keyspace default",
      );
    expect((await site.kvorum("restore - --overwrite --yes", latest)).err).not.toContain("mixture");
  });
});
