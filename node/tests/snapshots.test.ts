import { describe, expect, it } from "vitest";
import { latin1Of, noBytes } from "#proto";
import type {
  CloseOutcome,
  DumpOutcome,
  DumpPage,
  ListedSnapshot,
  OpenIntent,
  OpenOutcome,
  ReadOutcome,
  RenewOutcome,
  ScanOutcome,
  SnapshotListOutcome,
} from "#router/routing";
import type { AssembledNode } from "../mod.ts";
import { Cluster as RecoverableCluster } from "../testing/recovery.ts";

const timeoutMs = 10_000;
const keys = Array.from({ length: 24 }, (_, i) => `k${String(i).padStart(2, "0")}`);
const whole = { keyspaces: ["default"], ttlMs: 600_000, timeoutMs };
const gone = { kind: "failed", code: "snapshot_gone" };

class Cluster extends RecoverableCluster {
  constructor(shards = 4, partition: "hash" | "range" = "hash", names = ["n1", "n2", "n3"]) {
    super(names, { shards, replicas: 3, partition });
  }

  tryOpen(intent: Partial<OpenIntent> = {}, through: AssembledNode = this.any): OpenOutcome {
    return this.wait("a snapshot", (done) => through.router.snapshots.open({ ...whole, ...intent }, done));
  }

  open(intent: Partial<OpenIntent> = {}, through: AssembledNode = this.any): string {
    const outcome = this.tryOpen(intent, through);
    if (outcome.kind !== "opened") throw new Error(JSON.stringify(outcome));
    return outcome.id;
  }

  renew(id: string): RenewOutcome {
    return this.wait("a renewal", (done) => this.any.router.snapshots.renew({ id, timeoutMs }, done));
  }

  remove(id: string): CloseOutcome {
    return this.wait("a close", (done) => this.any.router.snapshots.close({ id, timeoutMs }, done));
  }

  list(): readonly ListedSnapshot[] {
    const outcome: SnapshotListOutcome = this.wait("a list", (done) =>
      this.any.router.snapshots.list({ timeoutMs }, done),
    );
    if (outcome.kind === "failed") throw new Error(outcome.detail);
    return outcome.snapshots;
  }

  getAt(snapshot: string, key: string, keyspace = "default", through: AssembledNode = this.any): ReadOutcome {
    const intent = { keyspace, key: Buffer.from(key), consistency: "linearizable", timeoutMs } as const;
    return this.wait("a read", (done) => through.router.read({ ...intent, snapshot }, done));
  }

  /** The values of all keys, in key order, read in small pages. */
  valuesAt(snapshot: string, through: AssembledNode = this.any): string[] {
    const common = { keyspace: "default", consistency: "linearizable", snapshot, timeoutMs } as const;
    const shape = { limit: 10, maxBytes: 2 ** 20, reverse: false, keysOnly: false };
    const values: string[] = [];
    for (let start: Uint8Array | undefined = noBytes; start !== undefined;) {
      const range = { start, end: noBytes };
      const page: ScanOutcome = this.wait("a page", (done) =>
        through.router.scan({ ...common, ...shape, range }, done),
      );
      if (page.kind === "failed") throw new Error(page.code);
      values.push(...page.items.map(({ stored }) => latin1Of(stored.value)));
      start = page.rest;
    }
    return values;
  }

  putAll(value: string): void {
    for (const key of keys) expect(this.put(key, value)).toMatchObject({ kind: "put" });
  }

  /**
   * Runs an admin operation.
   * @returns its final state
   */
  operate(operation: string, parameters: Record<string, unknown>): string {
    this.until("healthy", () => this.isHealthy);
    const started = this.admin(operation, parameters);
    expect(started, JSON.stringify(started)).toMatchObject({ kind: "ok" });
    const id = (started.body as { operation: string }).operation;
    const state = (): string => (this.admin("operations.get", { id }).body as { state: string }).state;
    this.until(operation, () => state() !== "running");
    return state();
  }

  createKeyspace(name: string): void {
    expect(this.admin("keyspaces.create", { name, shards: 1 })).toMatchObject({ kind: "ok" });
    this.until("the route is known", () => this.any.routes.keyspace(name) !== undefined);
  }

  configure(settings: Record<string, number | boolean>): void {
    expect(this.admin("config.set", { changes: settings })).toMatchObject({ kind: "ok" });
    const [[name, value] = ["", 0]] = Object.entries(settings);
    this.until("settings", () =>
      [...this.nodes.values()].every((n) => Reflect.get(n.settings, name) === value),
    );
  }

  get isClean(): boolean {
    return [...this.nodes.values()].every(({ host, shards }) =>
      host.groups().every((group) => shards.machineOf(group)?.cuts.isClean ?? true),
    );
  }

  get pauses(): number {
    return [...this.nodes.values()].reduce(
      (sum, n) => sum + (n.shards.snapshotStats.seconds["+Inf"] ?? 0),
      0,
    );
  }
}

describe("a snapshot over all shards", () => {
  it("R54: shows a prefix of one writer's sequence, through any router, and no write fails", () => {
    const c = new Cluster();
    c.putAll("-1");
    let written = 0;
    const write = (): void =>
      c.write(keys[written % keys.length] ?? "", String(written), ({ kind }) => {
        expect(kind).toBe("put");
        written += 1;
        if (snapshots.length < 6) write();
      });
    const snapshots: { id: string; before: number; after: number }[] = [];
    write();
    for (let i = 0; i < 6; i++) {
      const before = written;
      snapshots.push({ id: c.open({}, c.node(`n${(i % 3) + 1}`)), before, after: written });
    }
    for (const { id, before, after } of snapshots) {
      const values = c.valuesAt(id, c.node("n2")).map(Number);
      const count = Math.max(...values) + 1;
      const lastOf = (i: number): number =>
        Math.max(-1, i + keys.length * Math.floor((count - 1 - i) / keys.length));
      expect(values).toEqual(keys.map((_, i) => lastOf(i)));
      expect(count).toBeGreaterThanOrEqual(before);
      expect(count).toBeLessThanOrEqual(after + 1);
    }
    expect(written).toBeGreaterThan(2 * keys.length);
  });

  it("R55: survives a split, a move and the loss of a node, and so does a backup part", {
    tags: ["slow"],
  }, () => {
    const c = new Cluster(1, "hash", ["n1", "n2", "n3", "n4"]);
    c.configure({ rebalance_enabled: false });
    c.putAll("old");
    const id = c.open();
    c.putAll("new");
    c.put("created");
    expect(c.operate("shards.split", { id: 1, ways: 2 })).toBe("done");
    const hosts = [...c.nodes].filter(([, node]) => node.host.view(1) !== undefined).map(([name]) => name);
    const [from, crashed = ""] = hosts;
    const to = [...c.nodes.keys()].find((name) => !hosts.includes(name)) ?? "";
    expect(c.operate("shards.move", { id: 1, from, to })).toBe("done");
    c.crash(crashed);
    c.putAll("newer");
    expect(c.valuesAt(id, c.node(to))).toEqual(keys.map(() => "old"));
    expect(c.getAt(id, "created")).toMatchObject({ kind: "absent" });
    const values: string[] = [];
    for (let start: Uint8Array = Uint8Array.of(0); start.length > 0;) {
      const intent = { keyspace: "default", start, snapshot: id, timeoutMs };
      const part: DumpOutcome = c.wait("a part", (done) => c.any.router.dump(intent, done));
      if (part.kind === "failed") throw new Error(part.detail);
      const page: DumpPage = c.wait("a page", (done) => part.dump.next(done));
      if (page.kind === "page") values.push(...page.rows.map(({ stored }) => latin1Of(stored.value)));
      start = part.end;
    }
    expect(values).toEqual(keys.map(() => "old"));
    expect(c.remove(id)).toEqual({ kind: "closed", existed: true });
    expect([c.getAt(id, "k00"), c.renew(id), c.remove(id)]).toMatchObject([gone, gone, { existed: false }]);
    c.until("no undo row is left", () => c.isClean);
  });

  it("R55: covers only the shards of its range, and a merge into one of them ends it", () => {
    const c = new Cluster(1, "range");
    c.putAll("old");
    expect(c.operate("shards.split", { id: 1, at: "k10" })).toBe("done");
    const id = c.open({ range: { start: Buffer.from("k0"), end: Buffer.from("k1") } });
    expect(c.pauses).toBe(1);
    expect(c.getAt(id, "k01")).toMatchObject({ kind: "found" });
    expect(c.getAt(id, "k20")).toMatchObject({
      code: "bad_parameter",
      detail: expect.stringContaining("outside"),
    });
    const other = [...(c.model?.shards.keys() ?? [])].find((shard) => shard !== 1);
    expect(c.operate("shards.merge", { id: 1, with: other })).toBe("done");
    expect(c.getAt(id, "k01")).toMatchObject(gone);
    c.until("no undo row is left", () => c.isClean);
  });

  it("is shared by waiting callers, limited by max_open_snapshots, and closed after its TTL", () => {
    const c = new Cluster(2);
    c.configure({ max_open_snapshots: 5 });
    const outcomes: OpenOutcome[] = [];
    for (let i = 0; i < 7; i++)
      c.any.router.snapshots.open({ ...whole, ttlMs: 3_000 }, (one) => outcomes.push(one));
    c.until("all have an outcome", () => outcomes.length === 7);
    const ids = outcomes.flatMap((outcome) => (outcome.kind === "opened" ? [outcome.id] : []));
    expect([new Set(ids).size, c.pauses]).toEqual([5, 2]);
    const rejected = { code: "conflict", detail: expect.stringContaining("max_open_snapshots") };
    expect([outcomes[0], outcomes[1], c.tryOpen()]).toMatchObject([rejected, rejected, rejected]);
    const [kept = "", left = ""] = ids;
    c.clock.advance(2_000);
    expect(c.renew(kept)).toMatchObject({ kind: "renewed" });
    c.clock.advance(2_000);
    expect([c.getAt(kept, "k"), c.getAt(left, "k")]).toMatchObject([{ kind: "absent" }, gone]);
    c.until("all have expired", () => c.isClean);
    expect(c.any.router.inFlight).toBe(0);
  });

  it("R71: leaves each token places for backups, whatever other tokens hold, also after a split and a restart", () => {
    const c = new Cluster(1);
    c.configure({ max_open_snapshots: 2 });
    c.putAll("old");
    const ids = [c.open(), c.open()];
    const detail = "2 snapshots are open, the limit of max_open_snapshots; list them with kvorum snapshots";
    expect(c.tryOpen()).toMatchObject({ code: "conflict", detail });
    for (let i = 0; i < 4; i++) ids.push(c.open({ backupOf: "greedy" }));
    expect(c.operate("shards.split", { id: 1, ways: 2 })).toBe("done");
    for (const name of ["n1", "n2", "n3"]) c.crash(name);
    for (const name of ["n1", "n2", "n3"]) c.start(name);
    c.until("healthy", () => c.nodes.size === 3 && c.isHealthy);
    expect(c.tryOpen({ backupOf: "greedy" })).toMatchObject({ code: "conflict" });
    const backup = c.open({ backupOf: "nightly" });
    c.putAll("new");
    expect(c.valuesAt(backup)).toEqual(keys.map(() => "old"));
    const listed = c.list();
    expect(listed.map(({ id }) => id).sort()).toEqual([...ids, backup].sort());
    expect(listed.every(({ shards, keptBytes }) => shards === 2 && keptBytes > 0)).toBe(true);
  });

  it("R71: can be deleted as it is listed, after a split has copied it to a shard outside its range", () => {
    const c = new Cluster(1, "range");
    const id = c.open({ range: { start: Buffer.from("k0"), end: Buffer.from("k1") } });
    expect(c.operate("shards.split", { id: 1, at: "k20" })).toBe("done");
    expect(c.list()).toMatchObject([{ id, shards: 2 }]);
    expect(c.remove(id)).toMatchObject({ existed: true });
    // The id does not reach the copy.
    expect(c.remove(id)).toMatchObject({ existed: false });
    const listed = c.list();
    expect(listed).toMatchObject([{ id: undefined, shards: 1 }]);
    c.wait("a close", (done) =>
      c.any.router.snapshots.closeNamed(listed[0]?.name ?? "", { timeoutMs }, done),
    );
    expect(c.list()).toEqual([]);
  });

  it("R55: is named by the failure of a merge that it prevents, the oldest first", { tags: ["slow"] }, () => {
    const c = new Cluster(2);
    const [oldest, newest] = [c.open(), c.open()];
    const nameOf = (id: string): string | undefined => c.list().find((listed) => listed.id === id)?.name;
    const failure = (): string | undefined => {
      expect(c.operate("shards.merge", { id: 1, with: 2 })).toBe("failed");
      return [...(c.model?.state.operations.values() ?? [])].findLast(({ kind }) => kind === "merge")?.detail;
    };
    expect(failure()).toContain(`snapshot ${nameOf(oldest)} and 1 more are open in shard 2`);
    c.remove(oldest);
    expect(failure()).toContain(`snapshot ${nameOf(newest)} is open in shard 2`);
    c.remove(newest);
    expect(c.operate("shards.merge", { id: 1, with: 2 })).toBe("done");
  });

  it("blocks neither a drain, a decommission nor the deletion of a keyspace", { tags: ["slow"] }, () => {
    const c = new Cluster(2, "hash", ["n1", "n2", "n3", "n4"]);
    c.createKeyspace("other");
    c.putAll("old");
    const id = c.open({ keyspaces: ["default", "other"] });
    c.putAll("new");
    expect(c.operate("nodes.drain", { name: "n2" })).toBe("done");
    expect(c.operate("nodes.decommission", { name: "n2" })).toBe("done");
    expect(c.operate("keyspaces.delete", { name: "other" })).toBe("done");
    expect(c.renew(id)).toMatchObject({ kind: "renewed" });
    expect(c.valuesAt(id)).toEqual(keys.map(() => "old"));
    expect(c.list()).toMatchObject([{ id, keyspaces: ["default"] }]);
  });

  it("is gone in a keyspace that was deleted and created again", () => {
    const c = new Cluster(1);
    c.createKeyspace("other");
    const id = c.open({ keyspaces: ["other"] });
    expect(c.operate("keyspaces.delete", { name: "other" })).toBe("done");
    c.createKeyspace("other");
    expect([c.getAt(id, "k", "other"), c.renew(id)]).toMatchObject([gone, gone]);
    expect(c.getAt(id, "k")).toMatchObject({ code: "bad_parameter" });
  });

  it("R100: is not rejected by a node that has missed a keyspace's new creation", { tags: ["slow"] }, () => {
    const c = new Cluster(1, "hash", ["n1", "n2", "n3", "n4"]);
    const cutOff = c.node("n4");
    // Its polls for tokens tell the node whether it has contact.
    cutOff.services.tokens.start();
    c.createKeyspace("other");
    c.until("the route is known", () => cutOff.routes.keyspace("other") !== undefined && c.isHealthy);
    c.network.partition(["n4"], ["n1", "n2", "n3"]);
    c.until("its routes may be stale", () => cutOff.routes.mayBeStale);
    expect(c.admin("keyspaces.delete", { name: "other" })).toMatchObject({ kind: "ok" });
    c.createKeyspace("other");
    const id = c.open({ keyspaces: ["other"] });
    expect(c.getAt(id, "k", "other", cutOff)).toMatchObject({ code: "unavailable" });
  });

  it("is listed with the time of its opening, although its shard is unchanged since an earlier one", () => {
    const c = new Cluster(1);
    c.remove(c.open());
    c.clock.advance(3_000);
    const beforeMs = Math.floor(c.clock.wallMicros() / 1000);
    c.open();
    expect(c.list()[0]?.openedMs).toBeGreaterThanOrEqual(beforeMs);
  });

  it("is not starved by narrower snapshots, whose shards rest at different times", { tags: ["slow"] }, () => {
    const c = new Cluster(1, "range");
    for (const at of ["d", "c", "b"]) expect(c.operate("shards.split", { id: 1, at })).toBe("done");
    const { snapshots } = c.any.router;
    const repeat = (key: string): void => {
      const range = { start: Buffer.from(key), end: Buffer.from(`${key}0`) };
      snapshots.open({ ...whole, range, ttlMs: 1 }, () => repeat(key));
    };
    for (const key of ["a", "b", "c", "d"]) {
      repeat(key);
      c.clock.advance(50);
    }
    expect(c.tryOpen({ timeoutMs: 400 }, c.node("n2"))).toMatchObject({ kind: "opened" });
  });

  it("R86: keeps a reserve for other principals when one holds all places, also after a restart", () => {
    const c = new Cluster(1);
    c.configure({ max_open_snapshots: 2 });
    const rejected = { code: "conflict", detail: expect.stringContaining("max_open_snapshots") };
    for (let i = 0; i < 2; i++) c.open({ owner: "greedy" });
    expect(c.tryOpen({ owner: "greedy" })).toMatchObject(rejected);
    c.open({ owner: "greedy", backupOf: "greedy" });
    c.remove(c.open({ owner: "other", backupOf: "other" }));
    for (const name of ["n1", "n2", "n3"]) c.crash(name);
    for (const name of ["n1", "n2", "n3"]) c.start(name);
    c.until("healthy", () => c.nodes.size === 3 && c.isHealthy);
    expect(c.tryOpen({ owner: "greedy" })).toMatchObject(rejected);
    c.open({ owner: "other" });
    expect(c.tryOpen({ owner: "other" })).toMatchObject(rejected);
    expect(c.list()).toHaveLength(4);
  });

  it("R43: takes no place after a recovery, and is closed", () => {
    const c = new Cluster(2, "hash");
    c.configure({ max_open_snapshots: 2 });
    const old = [c.open(), c.open()];
    const labels = c.any.shards.machineOf(1)?.cuts.all.map(({ label }) => label?.id);
    expect(labels).toEqual(old);
    c.putAll("new");
    c.until("all replicas are caught up", () => c.isCaughtUp);
    for (const name of ["n1", "n2", "n3"]) c.crash(name);
    c.recover(c.plan("n3"), "n3");
    c.start("n3");
    c.until("n3 serves", () => c.node("n3").ready());
    const fresh = [c.open(), c.open()];
    expect(
      c
        .list()
        .map(({ id }) => id)
        .sort(),
    ).toEqual(fresh.sort());
    for (const id of old)
      expect([c.getAt(id, "k00"), c.remove(id)]).toMatchObject([gone, { kind: "closed" }]);
    for (const id of fresh) expect(c.remove(id)).toMatchObject({ existed: true });
    c.until("no cut is left, long before the TTL", () => c.isClean, 10_000);
  });

  it("lets writes resume after its router has died in the barrier", () => {
    const c = new Cluster();
    const [router, other] = [c.node("n1"), c.node("n2")];
    router.router.snapshots.open(whole, () => {});
    const isHeld = (): boolean =>
      other.shards.ledShards().some((group) => other.shards.machineOf(group)?.cuts.isActive);
    while (!isHeld()) c.clock.advance(0.05);
    c.crash("n1");
    c.putAll("after");
    expect(other.shards.snapshotStats.lapsed).toBeGreaterThan(0);
    expect(c.valuesAt(c.open())).toEqual(keys.map(() => "after"));
  });

  it("pauses no shard while another has no quorum", () => {
    const c = new Cluster(2, "hash", ["n1", "n2", "n3", "n4"]);
    expect(c.admin("keyspaces.create", { name: "one", shards: 1, replicas: 1 })).toMatchObject({
      kind: "ok",
    });
    const lonely = [...(c.model?.shards.values() ?? [])].find((shard) => shard.keyspace?.name === "one");
    const [name = ""] = [...c.nodes].find(([, node]) => node.host.view(lonely?.descriptor.id ?? 0)) ?? [];
    c.until("the route is known", () => [...c.nodes.values()].every((node) => node.routes.keyspace("one")));
    c.crash(name);
    expect(c.tryOpen({ keyspaces: ["default", "one"], timeoutMs: 3_000 })).toMatchObject({
      code: "unavailable",
    });
    expect(c.pauses).toBe(0);
    expect(c.tryOpen({ keyspaces: ["none"] })).toMatchObject({ code: "no_such_keyspace" });
  });
});
