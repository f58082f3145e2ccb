import { describe, expect, it } from "vitest";
import {
  emptyTxn,
  type JoinReply,
  joinReplyCodec,
  joinRequestCodec,
  previousClusterVersion,
  supportedClusterVersion,
} from "#proto";
import type { AdminOutcome, TxnOutcome } from "#router/routing";
import { silentLogger } from "#runtime";
import { JoinExchange } from "#transport";
import { type AssembledRouter, assembleRouter } from "../assembly/router.ts";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];
const oldVersion = previousClusterVersion - 1;
const procedure = `the cluster is at version ${oldVersion}, and this build serves version ${previousClusterVersion} or later: stop all nodes and routers, and start them with this build`;

/** Three nodes of a release that is too old for a rolling upgrade, with the key `a`. */
class OldCluster extends TestCluster {
  constructor(supports = oldVersion) {
    super(names, { shards: 2, replicas: 3, partition: "hash" }, { supports });
    expect(this.put("a").kind).toBe("put");
  }

  crashAll(): void {
    for (const name of names) this.crash(name);
  }

  reasonOf(name: string): string {
    return this.node(name).notReadyReasons().join();
  }

  untilReason(name: string, part: string): void {
    this.until(`${name} says "${part}"`, () => this.reasonOf(name).includes(part));
  }

  untilUpgraded(): void {
    const isUpgraded = (): boolean =>
      [...this.nodes.values()].every(
        (node) => node.ready() && node.clusterVersion() === supportedClusterVersion,
      );
    this.until("the nodes serve", isUpgraded);
  }
}

describe("R141: a cluster below the previous release's version", () => {
  it("serves nothing and names the missing node, until that returns with this build", () => {
    const c = new OldCluster();
    const expiring = {
      kind: "put",
      key: Buffer.from("b"),
      value: Buffer.of(1),
      contentType: "",
      lifetime: { kind: "for", ms: 1_000 },
    } as const;
    const intent = { keyspace: "default", txn: { ...emptyTxn, then: [expiring] }, timeoutMs: 5_000 };
    c.wait<TxnOutcome>("a put that expires", (done) => c.any.router.execute(intent, done));
    c.crashAll();
    const logged: unknown[] = [];
    c.start("n1", { logger: { ...silentLogger, warn: (fields: object) => void logged.push(fields) } });
    c.untilReason(
      "n1",
      "waiting for a quorum of placement, and for n2, n3; " +
        "each is down, or runs a build too old to respond; " +
        "use kvorum recover only if most data directories are lost",
    );
    c.start("n2");
    const reason = `${procedure}; waiting for n3; remove a node that never returns with kvorum nodes rm --force`;
    for (const name of ["n1", "n2"]) c.untilReason(name, reason);
    expect(logged).toContainEqual({ reason });

    const unavailable = { kind: "failed", code: "unavailable", detail: reason };
    expect(c.get("a")).toMatchObject(unavailable);
    expect(c.put("c")).toMatchObject({ ...unavailable, outcome: "not_applied" });
    const snapshot = { keyspaces: ["default"], ttlMs: 1_000, timeoutMs: 1_000 };
    expect(c.wait("a snapshot", (done) => c.any.router.snapshots.open(snapshot, done))).toMatchObject(
      unavailable,
    );
    expect(c.admin("config.set", { changes: { replicas: 1 } })).toMatchObject({
      code: "conflict",
      detail: reason,
    });
    const waiting: string[] = [];
    c.start("n4", { onWaiting: (why) => waiting.push(why) });
    // The key `b` is due, but its expiry needs a proposal.
    c.clock.advance(60_000);
    expect(waiting).toEqual([reason]);
    expect([...c.nodes.values()].map(({ shards }) => shards.expiredKeys)).toEqual([0, 0]);

    c.start("n3");
    c.until("all nodes run", () => c.nodes.size === 4);
    c.untilUpgraded();
    expect([c.get("a").kind, c.get("b").kind, c.put("c").kind]).toEqual(["found", "absent", "put"]);
  });

  it("serves after the removal of a node that never returns, also if the request has an audit record", () => {
    const c = new OldCluster();
    c.crashAll();
    for (const name of ["n1", "n2"]) c.start(name);
    c.untilReason("n1", "waiting for n3");
    expect(c.admin("config.set", { changes: { down_after_ms: 5_000 } }).kind).toBe("ok");
    const { router, services } = c.node("n1");
    const actor = { by: "root", address: "", protocol: "http" } as const;
    const audit = services.audit.ifApplied({
      ...actor,
      type: "admin",
      operation: "deleteNode",
      target: "n3",
    });
    const request = { operation: "nodes.delete", parameters: { name: "n3", force: true }, audit };
    const remove = (): AdminOutcome => c.wait("the removal", (done) => router.admin(request, 5_000, done));
    c.until("n3 is removed", () => remove().kind === "ok");
    expect(c.model?.state.audit.rows.size).toBe(0);
    c.untilUpgraded();
    expect(c.get("a").kind).toBe("found");
  });

  it("stops a rolling upgrade at the first node, which follows the others and can be rolled back", () => {
    const c = new OldCluster();
    c.stop("n1");
    c.start("n1");
    c.untilReason("n1", `${procedure}; waiting for n2, n3`);
    // n2 needs the vote and the log of n1.
    c.crash("n3");
    c.until("n2 serves", () => c.put("b", "b", c.node("n2")).kind === "put");
    expect(c.node("n1").host.stats.commandsProposed).toBe(0);
    expect(c.node("n1").ready()).toBe(false);

    c.stop("n1");
    for (const name of ["n1", "n3"]) c.start(name, { supports: oldVersion });
    c.until("all are back", () => c.isHealthy);
    expect(c.get("b", c.node("n1")).kind).toBe("found");
  });

  it("admits no older router, and keeps a current one unready until the raise", () => {
    const c = new OldCluster();
    c.crashAll();
    for (const name of ["n1", "n2"]) c.start(name);
    c.untilReason("n1", "waiting for n3");
    const parts = { clock: c.clock, logger: silentLogger, random: c.random.fork("router") };
    const joins = new JoinExchange({
      ...parts,
      clusterName: "test",
      self: "xold",
      wire: c.network.wire("old"),
    });
    c.clock.advance(100);
    let reply: JoinReply | undefined;
    joins.request(joinRequestCodec.encode({ kind: "router", supports: oldVersion }), (response) => {
      if (response.kind === "answer") reply = joinReplyCodec.decode(response.body);
    });
    c.until("a reply", () => reply !== undefined);
    expect(reply).toMatchObject({ kind: "refused", detail: expect.stringContaining("start a newer build") });

    const router = c.wait<AssembledRouter>("joined", (done) =>
      assembleRouter({ ...parts, cluster: "test", wire: c.network.wire("new") }, done),
    );
    c.until("the router names n3", () => router.notReadyReasons().join().includes("waiting for n3"));
    c.start("n3");
    c.until("the router is ready", () => router.ready());
  });
});

it("R141: a node of a cluster at the previous version passes the barrier without placement", () => {
  const c = new OldCluster(previousClusterVersion);
  c.crashAll();
  c.start("n1");
  expect(c.node("n1").clusterVersion()).toBe(previousClusterVersion);
  expect(c.reasonOf("n1")).not.toContain("stop all nodes");
});
