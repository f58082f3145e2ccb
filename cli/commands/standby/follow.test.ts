// @module-tag slow
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { DirectoryStore, type Keyring } from "#backup";
import {
  ArchiveFixture,
  EncryptedStore,
  type GivenTransaction,
  keyFileOf,
  keyringOf,
  newKey,
  oldKey,
} from "#backup/testing";
import { ServedCluster } from "#node/served-cluster";
import { emptyTxn } from "#proto";
import { CliFixture, type Outcome } from "../../testing/fixture.ts";

type Router = ServedCluster["front"]["router"];
type Services = ServedCluster["front"]["services"];
type Apply = Services["standby"]["apply"];

const start = 1_600_000_000_000_000;
const accounts = ["a", "b", "y", "z"];

/** A cluster, and the archive of a bank whose accounts are in two shards and always hold 400. */
class Fixture {
  readonly cluster = new ServedCluster("range", 1, 1);
  readonly folder = mkdtempSync(join(tmpdir(), "kvorum-standby-"));
  readonly balances = [100, 100, 100, 100];
  archive!: ArchiveFixture;
  time = start;
  /** Runs before each transaction of a follower, and decides whether and how it is applied. */
  onApply: (apply: Apply, ...request: Parameters<Apply>) => void = (apply, ...request) => apply(...request);
  readonly #onApplied = new Set<(changes: Parameters<Apply>[0]) => void>();
  #url = "";

  static async open(keyring?: Keyring): Promise<Fixture> {
    const fixture = new Fixture();
    const { cluster, folder } = fixture;
    onTestFinished(async () => {
      await cluster.close();
      rmSync(folder, { recursive: true });
    });
    const { standby } = cluster.front.services;
    const real: Apply = standby.apply.bind(standby);
    const apply: Apply = (changes, timeoutMs, done) =>
      real(changes, timeoutMs, (outcome) => {
        if ("revision" in outcome) for (const listener of fixture.#onApplied) listener(changes);
        done(outcome);
      });
    standby.apply = (...request) => fixture.onApply(apply, ...request);
    fixture.#url = await cluster.listen();
    const store = new EncryptedStore(new DirectoryStore(join(folder, "a")), keyring, () => {});
    fixture.archive = await ArchiveFixture.create(store);
    fixture.archive.keyspace("default");
    // The base is fuzzy: it has half of the first transfer.
    const rows = accounts.map((key) => ({ key, value: key === "a" ? "99" : "100" }));
    await fixture.archive.base("default", rows, start + 1);
    await fixture.transfers(1);
    return fixture;
  }

  /** Archives transfers that each also write `extra` new keys. Two of them share each time. */
  async transfers(count: number, extra = 0): Promise<void> {
    const transactions = Array.from({ length: count }, (_, i): GivenTransaction => {
      const changes = [i % 2, 3 - (i % 2)].map((at, side) => {
        this.balances[at]! += side === 0 ? -1 : 1;
        return { key: accounts[at]!, value: String(this.balances[at]) };
      });
      const more = Array.from({ length: extra }, (_, k) => ({ key: `k${this.time}/${i}/${k}`, value: "" }));
      return { time: this.time + 1 + Math.floor(i / 2), changes: [changes[0]!, ...more, changes[1]!] };
    });
    await this.segment(transactions);
  }

  async segment(transactions: readonly GivenTransaction[] = []): Promise<void> {
    this.time += 1_000;
    await this.archive.segment(this.time, transactions);
  }

  /** Archives one transaction. */
  write(...changes: GivenTransaction["changes"]): Promise<void> {
    return this.segment([{ time: this.time + 1, changes }]);
  }

  get stored(): number[] {
    return this.cluster.values(...accounts).map(Number);
  }

  read(key: string, keyspace = "default") {
    const intent = {
      keyspace,
      key: Buffer.from(key),
      consistency: "linearizable",
      timeoutMs: 5_000,
    } as const;
    return this.cluster.wait<Parameters<Parameters<Router["read"]>[1]>[0]>("the read", (done) =>
      this.cluster.front.router.read(intent, done),
    );
  }

  /** Runs a command. @param isDone - stops a follower, when it holds after one of its transactions */
  async kvorum(line: string, isDone?: (changes: Parameters<Apply>[0]) => boolean): Promise<Outcome> {
    const cli = await CliFixture.open();
    cli.close();
    const listener = (changes: Parameters<Apply>[0]): void => {
      if (isDone?.(changes) === true) cli.stop();
    };
    this.#onApplied.add(listener);
    const argv = line.replace("DIR", this.folder).split(" ");
    const outcome = await this.cluster.settled(cli.kvorum(argv, { environment: { KVORUM_URL: this.#url } }));
    this.#onApplied.delete(listener);
    return outcome;
  }

  /** Follows up to the end of the archive. */
  follow(flags = ""): Promise<Outcome> {
    const line = `restore DIR/a --follow ${flags}`.trim();
    return this.kvorum(line, ({ position }) => position.phase === "following" && position.time === this.time);
  }
}

const failure = (code: number, text: string) => ({ code, err: expect.stringContaining(text) });
const reloadOf = (text: string): string => /--reload \w+/.exec(text)?.[0] ?? "--no-such-flag";

it("holds whole transactions at every step, despite lost requests, lost responses and restarts (R82)", async () => {
  const fixture = await Fixture.open();
  expect(await fixture.follow()).toMatchObject({ code: 0 });
  expect(fixture.stored).toEqual(fixture.balances);
  await fixture.transfers(9, 300);
  const lost = { kind: "failed", code: "timeout", detail: "lost", outcome: "unknown", attempts: 1 } as const;
  const seen = new Set<string>();
  const delayed: (() => void)[] = [];
  let [requests, written] = [0, 0];
  fixture.onApply = (apply, changes, timeoutMs, done) => {
    const { stored } = fixture;
    expect(stored.reduce((sum, balance) => sum + balance)).toBe(400);
    seen.add(stored.join());
    const counted: Apply = (...[, , respond]) =>
      apply(changes, timeoutMs, (outcome) => {
        if ("revision" in outcome) written += changes.ops.filter(({ key }) => key.length > 1).length;
        respond(outcome);
      });
    const fate = changes.ops.length === 0 ? 0 : ++requests % 3;
    if (fate === 0) return counted(changes, timeoutMs, done);
    if (fate === 2) return counted(changes, timeoutMs, () => done(lost));
    delayed.push(() => counted(changes, timeoutMs, () => {}));
    done({ ...lost, code: "unavailable" });
  };
  const stopped = await fixture.kvorum("restore DIR/a --follow", ({ ops }) => ops.length > 0);
  expect(stopped).toMatchObject(failure(0, "retrying"));
  await fixture.follow();
  for (const send of delayed) send();
  fixture.cluster.clock.advance(500);
  expect([fixture.stored, written, seen.size >= 3]).toEqual([fixture.balances, 9 * 300, true]);
});

it("a promotion fences the follower, and only a fresh decision makes it follow again (R82)", async () => {
  const fixture = await Fixture.open();
  const { cluster } = fixture;
  await fixture.follow();
  expect((await fixture.kvorum("status")).out).toMatch(
    /standby +following archive \w+, complete up to 2020-/,
  );
  expect(await fixture.kvorum(`promote --until ${fixture.time}`)).toMatchObject(failure(2, "--yes"));
  await fixture.transfers(4, 400);
  const pass = fixture.onApply;
  fixture.onApply = (apply, changes, ...rest) => {
    if (changes.position.time === fixture.time)
      cluster.wait("promoted", (done) => cluster.any.services.standby.promote({ force: true }, 9_000, done));
    apply(changes, ...rest);
  };
  const { code, out } = await fixture.follow();
  fixture.onApply = pass;
  expect([code, fixture.stored]).toEqual([0, [98, 99, 101, 102]]);
  expect((await fixture.kvorum("promote")).out).toContain("up to 2020-09-13T12:26:40.001000Z");
  expect(cluster.put("mine")).toMatchObject({ kind: "put" });
  expect(await fixture.follow("--overwrite --yes")).toMatchObject({ code: 0, out });
  expect((await fixture.kvorum("standby enter --yes")).out).toContain("kvorum promote --until 2023-");
  expect(await fixture.follow("--overwrite --yes")).toMatchObject({ code: 0, out });
  expect(cluster.values("mine")).toEqual(["mine"]);
  await fixture.follow(reloadOf(out));
  expect([fixture.stored, cluster.values("mine")]).toEqual([fixture.balances, [undefined]]);
  expect(await fixture.kvorum(`promote --yes --until ${fixture.time}`)).toMatchObject({ code: 0 });
  expect((await fixture.follow(reloadOf(out))).out).toContain("was promoted");
  expect(cluster.put("mine")).toMatchObject({ kind: "put" });
});

it("a promotion while a reload is being verified leaves the cluster writable (R82)", async () => {
  const fixture = await Fixture.open();
  const { cluster } = fixture;
  await fixture.follow();
  const { position } = JSON.parse((await fixture.kvorum("standby --json")).out);
  const { standby } = cluster.front.services;
  const enter = standby.enter.bind(standby);
  standby.enter = (...request) => {
    cluster.wait("promoted", (done) => cluster.any.services.standby.promote({ force: true }, 9_000, done));
    enter(...request);
  };
  expect((await fixture.follow(`--reload ${position.id}`)).out).toContain("was promoted");
  expect([cluster.put("mine").kind, fixture.stored]).toEqual(["put", fixture.balances]);
});

it("changes nothing for a damaged archive, and replaces a damaged base by an older one (R81)", async () => {
  const fixture = await Fixture.open();
  const { archive } = fixture;
  const rows = accounts.map((key, i) => ({ key, value: String(fixture.balances[i]) }));
  await archive.base("default", rows, fixture.time + 1);
  await fixture.transfers(1);
  const [older = "", newer = ""] = (await archive.store.list("bases")).map(
    (name) => `bases/${name}/000001.ndjson.gz`,
  );
  const bytes = (await archive.store.read(older))!;
  for (const name of [older, newer]) await archive.store.remove(name);
  expect(await fixture.follow()).toMatchObject(failure(1, "is missing"));
  expect((await fixture.kvorum("standby")).out).toContain("not a standby");
  await archive.store.create(older, bytes);
  const stopped = await fixture.kvorum("restore DIR/a --follow", () => true);
  for (const outcome of [stopped, await fixture.follow()])
    expect(outcome).toMatchObject(failure(0, "using an older base"));
  expect(fixture.stored).toEqual(fixture.balances);
});

it("loads the archive again after a recovery of the standby (R82)", async () => {
  const fixture = await Fixture.open();
  const { cluster } = fixture;
  await fixture.follow();
  const { revision, position } = JSON.parse((await fixture.kvorum("standby --json")).out);
  const lost = [{ kind: "delete", keyspace: "default", key: Buffer.from("a") }] as const;
  const recovered = { revision, position: { ...position, phase: "loading", time: undefined }, ops: lost };
  cluster.wait("recovered", (done) => cluster.any.services.standby.apply(recovered, 9_000, done));
  expect((await fixture.kvorum("standby")).out).toContain("loading the latest state");
  await fixture.follow();
  expect(fixture.stored).toEqual(fixture.balances);
});

it("a second follower takes over, and the first one exits", async () => {
  const fixture = await Fixture.open();
  let second: Promise<Outcome> | undefined;
  const first = await fixture.kvorum("restore DIR/a --follow", ({ position }) => {
    if (position.phase === "following")
      second ??= fixture.kvorum(
        "restore DIR/a --follow",
        (own) => own.position.follower !== position.follower,
      );
    return false;
  });
  expect(first).toMatchObject(failure(1, "another follower has taken over"));
  expect([(await second)?.code, fixture.stored]).toEqual([0, fixture.balances]);
});

it("a second follower does not take the keys that the first one has loaded for a client's", async () => {
  const fixture = await Fixture.open();
  const { standby } = fixture.cluster.front.services;
  const status = standby.status.bind(standby);
  const unclaimed = fixture.cluster.wait<Parameters<Parameters<typeof status>[1]>[0]>("the status", (done) =>
    status(5_000, done),
  );
  await fixture.follow();
  await fixture.transfers(1);
  // The second follower has read the status before the first one began.
  vi.spyOn(standby, "status").mockImplementationOnce((_, done) => done(unclaimed));
  expect([(await fixture.follow()).code, fixture.stored]).toEqual([0, fixture.balances]);
});

it("overwrites only on request, is not promoted while it loads, and resumes its load", async () => {
  const fixture = await Fixture.open();
  const { cluster, archive } = fixture;
  cluster.put("old");
  cluster.admin("keyspaces.create", { name: "old", shards: 1 });
  const parts = ["p", "q"].map((key, i) => ({
    head: { revision: fixture.time + 1, start: i === 0 ? "" : "71", end: i === 0 ? "71" : "" },
    rows: Array.from({ length: 700 }, (_, k) => ({ key: `${key}${1_000 + k}`, value: "v" })),
  }));
  archive.keyspace("users");
  await archive.baseOfParts("users", parts);
  await fixture.segment();
  expect(await fixture.follow()).toMatchObject(failure(1, "has keys in keyspace default"));
  expect(await fixture.follow("--overwrite")).toMatchObject(failure(2, "--yes"));
  for (const flag of ["--at 10m", "--prefix a", "--keyspace users", "--into b", "--dry-run"])
    expect(await fixture.follow(flag)).toMatchObject(failure(2, flag.split(" ")[0]!));
  expect(cluster.put("old")).toMatchObject({ kind: "put" });
  await fixture.kvorum("restore DIR/a --follow --overwrite --yes", ({ ops }) => ops.length === 1_000);
  expect(await fixture.kvorum("promote --yes")).toMatchObject(failure(1, "--force"));
  const promoted = cluster.wait("promote", (done) => cluster.any.services.standby.promote({}, 9_000, done));
  expect(promoted).toMatchObject({ code: "conflict" });
  // On a slow machine the last attempt times out, which for a snapshot is an unknown outcome.
  const unavailable = { code: expect.toBeOneOf([5, 6]), out: "" };
  for (const line of ["get a", "export", "export --inconsistent", "backup DIR/b"])
    expect(await fixture.kvorum(`${line} --timeout 1s`), line).toMatchObject(unavailable);
  const written: string[] = [];
  fixture.onApply = (apply, changes, ...rest) => {
    written.push(...changes.ops.map(({ key }) => String(key)));
    apply(changes, ...rest);
  };
  expect(await fixture.follow()).toMatchObject({ code: 0 });
  expect([fixture.read("p1000", "users").kind, written.includes("p1000")]).toEqual(["found", false]);
  expect([fixture.read("q1699", "users").kind, fixture.read("old").kind]).toEqual(["found", "absent"]);
  expect([fixture.stored, fixture.read("k", "old")]).toMatchObject([fixture.balances, { kind: "failed" }]);
});

it("creates, re-creates and deletes keyspaces as the archive does, and keeps expiries", async () => {
  const fixture = await Fixture.open();
  const { archive, cluster } = fixture;
  await fixture.follow();
  const create = async (key: string): Promise<void> => {
    archive.keyspace("users");
    await archive.base("users", [{ key, value: "1" }], fixture.time + 500);
    await fixture.transfers(2);
  };
  await create("first");
  const expiresMs = Math.floor(cluster.clock.wallMicros() / 1000) + 3_600_000;
  const row = { keyspace: "users", value: "1", content_type: "a/b" };
  await fixture.write(
    { ...row, key: "ended", expires: new Date(start / 1000).toISOString() },
    { ...row, key: "renewed", expires: new Date(expiresMs).toISOString() },
  );
  await fixture.follow();
  expect(["first", "ended", "renewed"].map((key) => fixture.read(key, "users"))).toMatchObject([
    { kind: "found" },
    { kind: "absent" },
    { stored: { expiresMs, contentType: "a/b" } },
  ]);
  archive.deleteKeyspace("users");
  await create("second");
  await fixture.follow();
  expect(["first", "second"].map((key) => fixture.read(key, "users").kind)).toEqual(["absent", "found"]);
  archive.deleteKeyspace("users", fixture.time + 500);
  await fixture.transfers(2);
  await fixture.follow();
  expect(fixture.read("second", "users")).toMatchObject({ code: "no_such_keyspace" });
  expect(fixture.stored).toEqual(fixture.balances);
});

it("stops with its data at a gap, a pruned position or another archive, and reloads on request", async () => {
  const fixture = await Fixture.open();
  const { archive } = fixture;
  await fixture.follow();
  const other = await ArchiveFixture.create(new DirectoryStore(join(fixture.folder, "b")));
  await other.segment(start);
  const foreign = await fixture.kvorum("restore DIR/b --follow --overwrite --yes");
  expect(foreign).toMatchObject(failure(1, "this standby follows archive"));
  archive.keyspace("default");
  await archive.base("default", [{ key: "a", value: "400" }], fixture.time + 500);
  await fixture.segment();
  const { err } = await fixture.follow("--overwrite --yes");
  expect(err).toMatch(/has a gap .* in keyspace default.*\n.*can be promoted/);
  archive.prune(fixture.time);
  await fixture.segment();
  expect(await fixture.follow()).toMatchObject(failure(1, "are pruned"));
  expect(fixture.stored).toEqual(fixture.balances);
  await fixture.follow(reloadOf(err));
  expect(fixture.cluster.values("a", "z")).toEqual(["400", undefined]);
});

it("applies the largest transactions, and names the remedy for a value above its limit", async () => {
  const fixture = await Fixture.open();
  const { cluster } = fixture;
  await fixture.follow();
  const steps: string[] = [];
  fixture.onApply = (apply, changes, ...rest) => {
    if (changes.ops.length > 0) steps.push(`${changes.ops.length} ${changes.position.phase}`);
    apply(changes, ...rest);
  };
  await fixture.transfers(1, 998);
  const value = "v".repeat(5.5 * 2 ** 20);
  await fixture.write({ key: "large/1", value }, { key: "large/2", value });
  expect(await fixture.follow()).toMatchObject(failure(1, `config set max_value_bytes=${value.length}`));
  cluster.admin("config.set", { changes: { max_value_bytes: value.length } });
  cluster.until("the limit is raised", () => cluster.front.settings.max_value_bytes === value.length);
  await fixture.follow();
  expect(steps).toEqual(["1000 following", "1 loading", "1 following"]);
  const exist = ["large/1", "large/2"].map(
    (key) => ({ kind: "exists", key: Buffer.from(key), exists: true }) as const,
  );
  expect(cluster.execute({ ...emptyTxn, if: exist })).toMatchObject({ succeeded: true });
});

it("follows an encrypted archive, and without its key leaves the cluster as it is (R96)", async () => {
  const fixture = await Fixture.open(await keyringOf(oldKey));
  const path = join(fixture.folder, "backup.key");
  const flag = `--encryption-key-file ${path}`;
  writeFileSync(path, keyFileOf(newKey));
  expect(await fixture.follow()).toMatchObject(failure(1, "is encrypted: pass its key"));
  expect(await fixture.follow(flag)).toMatchObject(failure(1, `no key in ${path} decrypts`));
  expect(JSON.parse((await fixture.kvorum("standby --json")).out)).toMatchObject({ state: "primary" });
  writeFileSync(path, keyFileOf(oldKey, newKey));
  expect(await fixture.follow(flag)).toMatchObject({ code: 0 });
  expect(fixture.stored).toEqual(fixture.balances);
});

describe("promote and the end of the archive (R94)", () => {
  /** A standby whose replayer has reported, and has then stopped. */
  async function abandoned(): Promise<Fixture> {
    const fixture = await Fixture.open();
    await fixture.follow();
    await expect.poll(async () => (await fixture.kvorum("standby")).out).toContain("at the last contact");
    fixture.cluster.clock.advance(11_000);
    return fixture;
  }

  it("does not drop a write that was archived after the replayer died, unless forced", async () => {
    const fixture = await abandoned();
    await fixture.write({ key: "late", value: "1" });
    expect((await fixture.kvorum("standby")).out).toMatch(/the archive ended at 2020-.*silent for \d+ s/);
    expect((await fixture.kvorum("doctor")).out).toMatch(/^warning +standby: .*silent/m);
    const { cluster } = fixture;
    const promoted = cluster.wait("promote", (done) => cluster.any.services.standby.promote({}, 9_000, done));
    expect([promoted, cluster.put("mine")]).toMatchObject([{ code: "conflict" }, { code: "standby" }]);
    expect(await fixture.kvorum("promote --yes --force")).toMatchObject(failure(0, "later writes are lost"));
  });

  it("does not drop a write because the archive's key is missing (R96)", async () => {
    const fixture = await Fixture.open(await keyringOf(oldKey));
    writeFileSync(join(fixture.folder, "key"), keyFileOf(oldKey));
    const flag = `--encryption-key-file ${join(fixture.folder, "key")}`;
    await fixture.follow(flag);
    await expect.poll(async () => (await fixture.kvorum("standby")).out).toContain("at the last contact");
    fixture.cluster.clock.advance(11_000);
    await fixture.write({ key: "late", value: "1" });
    expect(await fixture.kvorum("promote --yes")).toMatchObject(failure(1, "is encrypted: pass its key"));
  });

  it("needs --force if the store is gone too, and looks where --archive says", async () => {
    const fixture = await abandoned();
    await fixture.write({ key: "late", value: "1" });
    renameSync(join(fixture.folder, "a"), join(fixture.folder, "b"));
    expect(await fixture.kvorum("promote --yes --archive DIR/c")).toMatchObject(
      failure(1, "/c holds no archive"),
    );
    expect(await fixture.kvorum("promote --yes")).toMatchObject(failure(1, "/a holds no archive"));
    expect(fixture.cluster.put("mine")).toMatchObject({ code: "standby" });
  });
});
