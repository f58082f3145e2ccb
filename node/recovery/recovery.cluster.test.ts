// @module-tag slow
import { afterAll, describe, expect, it } from "vitest";
import { encodePlacementCommand } from "#placement";
import { confContextCodec, placementGroup, tiles } from "#proto";
import type { OpOutcome } from "#router/routing";
import { type Random, seededRandom } from "#runtime";
import { Cluster } from "../testing/recovery.ts";
import { nameOf, planRecovery, type Recovery, RecoveryError } from "./plan.ts";

const spec = { shards: 4, replicas: 3, partition: "hash" } as const;

interface Acknowledged {
  readonly key: string;
  readonly revision: number;
}

/** Clients that write through any running node until they are stopped. */
function load(c: Cluster): { readonly written: Acknowledged[]; end: () => void } {
  const written: Acknowledged[] = [];
  let isOver = false;
  let sequence = 0;
  const next = (): void => {
    const through = [...c.nodes.values()][sequence % Math.max(1, c.nodes.size)];
    if (isOver || through === undefined) return;
    sequence += 1;
    const key = `key-${sequence % 400}`;
    const done = (outcome: OpOutcome): void => {
      if (outcome.kind === "put") written.push({ key, revision: outcome.revision });
      c.clock.after(5, next);
    };
    c.write(key, key, done, through);
  };
  for (let i = 0; i < 8; i++) next();
  return {
    written,
    end: () => {
      isOver = true;
    },
  };
}

/**
 * Checks what the plan promises to keep: each key is at its acknowledged revision or a later one.
 * @returns how many other acknowledged writes are missing
 */
function expectKept(c: Cluster, { shards }: Recovery, written: readonly Acknowledged[]): number {
  let missing = 0;
  for (const key of new Set(written.map((write) => write.key))) {
    const found = c.get(key);
    if (found.kind === "failed") throw new Error(`${key}: ${found.detail}`);
    const kept = shards.find(({ id }) => id === found.shard)?.keptMicros ?? 0;
    const present = found.kind === "found" ? found.stored.revision : 0;
    for (const { revision } of written.filter((write) => write.key === key)) {
      if (revision <= present) continue;
      missing += 1;
      expect(revision, `${key} of shard ${found.shard}`).toBeGreaterThan(kept);
    }
  }
  return missing;
}

const three = ["n1", "n2", "n3"] as const;

describe("two of three nodes permanently lost", () => {
  it("the survivor keeps all acknowledged writes, accepts new ones, and admits new nodes", () => {
    const c = new Cluster(three, spec);
    const { written, end } = load(c);
    c.until("much is written", () => written.length > 400);
    end();
    c.until("all replicas are caught up", () => c.isCaughtUp);
    for (const name of three) c.crash(name);
    const plan = c.plan("n3");
    expect(plan.lost.map(({ name }) => name)).toEqual(["n1", "n2"]);
    expect(plan.shards.map(({ fate }) => fate)).toEqual(["alone", "alone", "alone", "alone"]);
    c.recover(plan, "n3");
    c.start("n3");
    c.until("n3 serves", () => c.node("n3").ready());
    expect(expectKept(c, plan, written)).toBe(0);
    expect(c.put("after")).toMatchObject({ kind: "put" });
    const events = c.admin("events.list").body as { items: { kind: string; reason: string }[] };
    expect(events.items.filter(({ kind }) => kind === "recovered")).toHaveLength(5);

    c.disks.delete("n1");
    c.disks.delete("n2");
    c.start("n1");
    c.start("n2");
    c.until("all shards have three replicas", () => c.nodes.size === 3 && c.isHealthy && isFull(c), 300_000);
    c.crash("n3");
    expect(expectKept(c, plan, written)).toBe(0);
    expect(c.get("after")).toMatchObject({ kind: "found" });
  });

  it.each([1, 2])("a membership change that is pending on %i survivors has no effect (R6)", (count) => {
    const c = new Cluster(three, spec);
    const group = 1;
    const leader = three.find((name) => c.node(name).host.view(group)?.role === "leader") ?? "n1";
    const { host, shards } = c.node(leader);
    const left = three.find((name) => name !== leader) ?? "n1";
    const { replicas = [], epoch } = shards.machineOf(group)?.descriptor ?? {};
    // The entry reaches the followers, but their responses are lost.
    c.network.partition(
      three.filter((name) => name !== leader),
      [leader],
      false,
    );
    // Replaces the replica that will survive.
    const { nodeId } = c.node(left);
    const own = replicas.find((replica) => replica.nodeId === nodeId)?.replicaId ?? 0;
    const site = { replicaId: 999, nodeId: c.node(leader).nodeId };
    const context = confContextCodec.encode({
      expectedConfVersion: epoch?.confVersion ?? 0,
      replicas: [site],
    });
    const changes = [{ kind: "voter", id: site.replicaId } as const, { kind: "remove", id: own } as const];
    const outcomes: unknown[] = [];
    host.proposeConfChange(group, { transition: "explicit", changes, context }, (outcome) =>
      outcomes.push(outcome),
    );
    c.clock.advance(50);
    expect(outcomes).toEqual([]);
    for (const name of three) c.crash(name);
    c.network.heal();
    const waiting = c.survey(left).shards.find((shard) => shard.group === group);
    expect(waiting?.last.index).toBeGreaterThan(waiting?.applied ?? 0);
    // Two survivors are a quorum, but only until they apply the change.
    const survivors = three.filter((name) => name !== leader).slice(0, count);
    c.recover(c.plan(...survivors), ...survivors);
    for (const name of survivors) c.start(name);
    c.until(`${left} serves`, () => c.node(left).ready());
    for (let i = 0; i < 40; i++) expect(c.put(`key-${i}`)).toMatchObject({ kind: "put" });
    expect(c.node(left).host.view(group)?.conf.voters).toEqual([waiting?.replica]);
  });

  it("R43: a newer epoch that is pending in placement's log does not replace the plan's", () => {
    const c = new Cluster(three, spec);
    const leader = three.find((name) => c.node(name).host.view(placementGroup)?.role === "leader") ?? "n1";
    const others = three.filter((name) => name !== leader);
    const [left = "n1"] = others;
    const epoch = { version: 2, confVersion: 9 };
    const descriptors = [...(c.model?.shards.values() ?? [])].map(({ descriptor }) => ({
      ...descriptor,
      epoch,
    }));
    // The entries reach the followers, but their responses are lost.
    c.network.partition(others, [leader], false);
    for (const command of [
      { name: "shards.report", descriptors },
      { name: "config.set", changes: { down_after_ms: 77_000 } },
    ] as const)
      c.node(leader).host.propose(placementGroup, encodePlacementCommand(command), () => {});
    c.clock.advance(50);
    for (const name of three) c.crash(name);
    c.network.heal();
    const { placement } = c.survey(left);
    expect(placement?.last.index).toBeGreaterThan(placement?.applied ?? 0);
    const plan = c.plan(left);
    c.recover(plan, left);
    // Another survivor may have the original entries.
    expect(c.survey(left).placement?.last.term).toBeGreaterThan(placement?.last.term ?? 0);
    c.start(left);
    c.until(`${left} serves`, () => c.node(left).ready());
    for (const { id, descriptor } of plan.shards)
      expect(c.model?.shards.get(id)?.descriptor).toEqual(descriptor);
    for (let i = 0; i < 40; i++) expect(c.put(`key-${i}`)).toMatchObject({ kind: "put" });
    // The other commands of the log are applied.
    expect(c.model?.state.settings.down_after_ms).toBe(77_000);
  });

  it("R43: a keyspace whose creation is pending in placement's log is not placed on the lost nodes", () => {
    const c = new Cluster(three, spec);
    const leader = three.find((name) => c.node(name).placement.leads) ?? "n1";
    const others = three.filter((name) => name !== leader);
    const [left = "n1"] = others;
    const { host, router } = c.node(leader);
    const propose = host.propose.bind(host);
    // The entry reaches the followers, but their responses are lost.
    host.propose = (...proposal) => {
      c.network.partition(others, [leader], false);
      propose(...proposal);
    };
    router.admin({ operation: "keyspaces.create", parameters: { name: "logs", shards: 1 } }, 5_000, () => {});
    c.clock.advance(100);
    for (const name of three) c.crash(name);
    c.network.heal();
    const { placement } = c.survey(left);
    expect(placement?.last.index).toBeGreaterThan(placement?.applied ?? 0);
    c.recover(c.plan(left), left);
    c.start(left);
    c.until(`${left} serves`, () => c.node(left).ready());
    expect([...(c.model?.state.keyspaces.values() ?? [])].map(({ name }) => name)).toEqual(["default"]);
  });

  it("R43: the plan covers the keyspace if placement has a split that no surviving replica has applied", () => {
    const c = new Cluster(three, spec);
    const survivors = ["n1", "n2"];
    c.put("k");
    c.until("all replicas are caught up", () => c.isCaughtUp);
    for (const name of survivors) c.stop(name);
    const earlier = survivors.map((name) => c.survey(name));
    for (const name of survivors) c.start(name);
    c.until("the cluster is back", () => c.nodes.size === 3 && c.isHealthy);
    expect(c.admin("shards.split", { id: 1 })).toMatchObject({ kind: "ok" });
    c.until("placement records the split", () => c.model?.shards.size === spec.shards + 1);
    c.until("all replicas are caught up", () => c.isCaughtUp);
    for (const name of three) c.stop(name);
    const surveys = survivors.map((name, i) => ({ ...c.survey(name), shards: earlier[i]?.shards ?? [] }));
    const { shards } = planRecovery(surveys);
    expect(shards.map(({ fate }) => fate)).toEqual(["alone", "whole", "whole", "whole"]);
    expect(tiles(shards.map(({ descriptor }) => descriptor))).toBe(true);
  });

  it("the more up-to-date of two replicas is used", () => {
    const c = new Cluster(["n1", "n2", "n3", "n4", "n5"], { ...spec, replicas: 5 });
    c.network.isolate("n4");
    const through = c.node("n5");
    const written = Array.from({ length: 40 }, (_, i) => c.put(`key-${i}`, "v", through)).flatMap(
      (outcome, i) => (outcome.kind === "put" ? [{ key: `key-${i}`, revision: outcome.revision }] : []),
    );
    expect(written).toHaveLength(40);
    c.clock.advance(1_000);
    for (const name of [...c.nodes.keys()]) c.crash(name);
    const plan = c.plan("n4", "n5");
    const id = plan.left.find(({ name }) => name === "n5")?.id;
    expect(plan.shards.map(({ fate, node }) => [fate, node])).toEqual(plan.shards.map(() => ["alone", id]));
    c.network.heal();
    c.recover(plan, "n4", "n5");
    c.start("n4");
    c.start("n5");
    c.until("both serve", () => c.nodes.size === 2 && c.node("n4").ready() && c.node("n5").ready());
    expect(expectKept(c, plan, written)).toBe(0);
  });

  it("a shard that a surviving replica has merged is not revived, although placement has not retired it", () => {
    const c = new Cluster(three, spec);
    for (const name of three) c.crash(name);
    const survey = c.survey("n1");
    const shards = survey.shards.map((shard) => (shard.group === 1 ? { ...shard, takenOver: [2] } : shard));
    expect(planRecovery([survey]).shards.map(({ id }) => id)).toContain(2);
    expect(planRecovery([{ ...survey, shards }]).shards.map(({ id }) => id)).not.toContain(2);
  });

  it("R4: a survivor that stopped during a snapshot install is recovered after it has run once more", () => {
    const c = new Cluster(three, { ...spec, shards: 1 });
    c.put("k");
    c.start("n4");
    c.until("n4 has joined", () => c.nodes.size === 4 && c.isHealthy);
    const { host } = c.node("n4");
    c.any.router.admin(
      { operation: "shards.move", parameters: { id: 1, from: "n1", to: "n4" } },
      5_000,
      () => {},
    );
    while (host.view(1)?.installing !== true && c.clock.nowMs() < 120_000) c.clock.step();
    for (const name of three) c.crash(name);
    c.node("n4").kill();
    c.nodes.delete("n4");
    c.disks.get("n4")?.crash(c.random, { keep: "all" });
    expect(() => c.plan("n3", "n4")).toThrow(/a replica on n4 was being replaced/);

    c.start("n4");
    c.clock.advance(10_000);
    c.stop("n4");
    expect(c.survey("n4").shards).toMatchObject([{ group: 1, installing: false }]);
    c.recover(c.plan("n3", "n4"), "n3", "n4");
    for (const name of ["n3", "n4"]) c.start(name);
    c.until("n3 serves", () => c.node("n3").ready());
    expect(c.get("k")).toMatchObject({ kind: "found" });
  });

  it("R43: a move does not continue, so its learner cannot rejoin with the lost history", () => {
    const c = new Cluster(three, { ...spec, shards: 1 });
    c.put("k");
    c.start("n4");
    c.until("n4 has joined", () => c.nodes.size === 4 && c.isHealthy);
    c.network.partition(three, ["n4"], false);
    expect(c.admin("shards.move", { id: 1, from: "n1", to: "n4" })).toMatchObject({ kind: "ok" });
    const members = () => c.node("n3").shards.machineOf(1)?.descriptor?.replicas ?? [];
    c.until("the learner is a member", () => members().length === 4);
    const move = [...(c.model?.state.operations.values() ?? [])].find(({ state }) => state === "running");
    c.clock.advance(200);
    for (const name of ["n1", "n2"]) c.crash(name);
    for (const name of ["n3", "n4"]) c.stop(name);
    c.network.heal();
    c.recover(c.plan("n3", "n4"), "n3", "n4");
    for (const name of ["n3", "n4"]) c.start(name);
    c.until("n3 serves", () => c.node("n3").ready());
    expect(c.model?.state.operations.get(move?.id ?? 0)).toMatchObject({
      state: "cancelled",
      detail: "the cluster was recovered",
    });
    expect(c.get("k")).toMatchObject({ kind: "found" });
  });

  it("a recovery is rejected if no node is lost", () => {
    const c = new Cluster(three, spec);
    for (const name of three) c.crash(name);
    expect(() => c.plan(...three)).toThrow(/no node of the cluster is missing/);
    expect(() => c.plan("n3", "n3")).toThrow(/given twice/);
  });
});

it("R43: the replicas that the plan does not use elect no leader, although they were a quorum", () => {
  const five = ["n1", "n2", "n3", "n4", "n5"];
  const c = new Cluster(five, { ...spec, shards: 10 });
  const placementOn = (name: string) => c.node(name).host.view(placementGroup);
  const holders = () => five.filter((name) => placementOn(name)?.conf.voters.length === 3);
  c.until("placement has three replicas", () => holders().length === 3);
  const left = holders();
  for (let i = 0; i < 40; i++) c.put(`key-${i}`);
  c.until("all replicas are caught up", () => c.isCaughtUp);
  for (const name of five) c.crash(name);
  const plan = c.plan(...left);
  c.recover(plan, ...left);
  const chosen = nameOf(plan.left, plan.placement.node);
  const others = left.filter((name) => name !== chosen);
  for (const name of others) c.start(name);
  c.clock.advance(10_000);
  expect(others.map((name) => placementOn(name)?.role)).toEqual(["follower", "follower"]);

  c.start(chosen);
  c.until("the cluster is whole again", () => c.nodes.size === 3 && c.isHealthy && isFull(c), 300_000);
  for (let i = 0; i < 40; i++) expect(c.get(`key-${i}`)).toMatchObject({ kind: "found" });
  for (let i = 0; i < 40; i++) expect(c.put(`key-${i}`)).toMatchObject({ kind: "put" });
});

/** n3 was recovered alone, and its value of `k` is "new". */
function recovered(): Cluster {
  const c = new Cluster(three, spec);
  c.put("k", "old");
  for (const name of three) c.crash(name);
  c.recover(c.plan("n3"), "n3");
  c.start("n3");
  c.until("n3 serves", () => c.node("n3").ready());
  c.put("k", "new");
  return c;
}

const leftBehind =
  /^cluster test was recovered without n[12], and now has the id [0-9a-f]{32}\.[0-9a-f]{8}: this node's data is kept/;

/** n1 and n2 stop by themselves and keep their data. */
function expectLeftBehind(c: Cluster): void {
  for (const name of ["n1", "n2"]) {
    expect(c.fatal.get(name)?.message).toMatch(leftBehind);
    c.disks.get(name)?.crash(seededRandom(1), { keep: "all" });
    expect(c.survey(name).shards).toHaveLength(spec.shards);
  }
  c.fatal.clear();
  const { stored } = c.get("k") as { stored?: { value: Uint8Array } };
  expect(Buffer.from(stored?.value ?? "").toString()).toBe("new");
}

describe("lost nodes return (R43)", () => {
  it("they stop permanently, even if the recovered cluster is down at their next start", () => {
    const c = recovered();
    c.start("n1");
    c.start("n2");
    c.clock.advance(5_000);
    expectLeftBehind(c);
    c.crash("n3");
    for (const name of ["n1", "n2"]) {
      c.start(name);
      expect(c.rejections.get(name)).toMatch(leftBehind);
    }
  });

  it("they also stop if they had formed a quorum during a partition", () => {
    const c = recovered();
    c.network.partition(["n3"], ["n1", "n2"]);
    c.start("n1");
    c.start("n2");
    c.until("the old cluster is back", () => c.node("n1").ready() && c.node("n2").ready());
    expect(c.put("k", "elsewhere", c.node("n1"))).toMatchObject({ kind: "put" });
    c.network.heal();
    c.clock.advance(15_000);
    expectLeftBehind(c);
  });

  it("they also stop if no node that they know is left", () => {
    const c = recovered();
    c.start("n4");
    c.start("n5");
    c.until("the cluster is whole again", () => c.nodes.size === 3 && c.isHealthy && isFull(c), 300_000);
    c.crash("n3");
    c.start("n1");
    c.start("n2");
    c.clock.advance(15_000);
    expectLeftBehind(c);
  });

  it("after their own recovery they continue, and the other cluster stops", () => {
    const c = recovered();
    c.start("n1");
    c.start("n2");
    c.clock.advance(5_000);
    expectLeftBehind(c);
    c.recover(c.plan("n1", "n2"), "n1", "n2");
    c.start("n1");
    c.start("n2");
    c.clock.advance(15_000);
    expect([...c.fatal.keys()]).toEqual(["n3"]);
    c.fatal.clear();
    expect(c.get("k")).toMatchObject({ stored: { value: new Uint8Array(Buffer.from("old")) } });
  });
});

/** A shard in a joint configuration still needs its former voters, so its new ones do not count yet. */
function isFull(c: Cluster): boolean {
  return [...(c.model?.shards.values() ?? [])].every(
    ({ descriptor }) => descriptor.replicas.filter(({ role }) => role === "voter").length === 3,
  );
}

/** `SEED=77 npx vitest run node/recovery` starts at another seed; `SEEDS=50` sets how many run. */
const from = Number(process.env["SEED"] ?? 1);
const seeds = Array.from({ length: Number(process.env["SEEDS"] ?? 2) }, (_, i) => from + i);

describe("too many nodes lost at any moment", () => {
  let recovered = 0;
  // A seed that loses every replica of placement has nothing to check.
  afterAll(() => expect(recovered, "seeds with a plan").toBeGreaterThanOrEqual(Math.floor(seeds.length / 2)));

  it.each(seeds)("the writes that the plan keeps are present, and all keys are writable: SEED=%i", (seed) => {
    const random = seededRandom(seed);
    const names = ["n1", "n2", "n3", "n4", "n5"].slice(0, random.below(2) === 0 ? 3 : 5);
    const c = new Cluster(names, spec);
    const { written } = load(c);
    for (let round = random.below(5); round > 0; round--) disturb(c, names, random);
    for (const name of [...c.nodes.keys()]) c.crash(name);
    // Up to two of three or three of five, so that some groups keep a quorum.
    const first = random.below(names.length);
    const left = [...names, ...names].slice(first, first + 1 + random.below((names.length >> 1) + 1));
    const plan = planOf(c, left);
    if (plan === undefined) return;
    recovered += 1;
    c.recover(plan, ...left);
    for (const name of left) {
      c.start(name);
      c.clock.advance(random.below(3_000));
    }
    c.until("all that is left serves", () => left.every((name) => c.nodes.get(name)?.ready() === true));
    expectKept(c, plan, written);
    for (let i = 0; i < 100; i++) expect(c.put(`key-${i}`)).toMatchObject({ kind: "put" });
  });
});

/** @returns undefined if all replicas of placement are lost */
function planOf(c: Cluster, left: readonly string[]): Recovery | undefined {
  try {
    return c.plan(...left);
  } catch (error) {
    if (error instanceof RecoveryError && /none of these nodes has a replica/.test(error.message))
      return undefined;
    throw error;
  }
}

function disturb(c: Cluster, names: readonly string[], random: Random): void {
  const ids = [...(c.model?.shards.keys() ?? [])];
  const id = ids[random.below(ids.length)];
  const name = names[random.below(names.length)] ?? "";
  const kind = random.below(4);
  if (kind === 0) c.admin("shards.split", { id });
  else if (kind === 1) c.admin("shards.scatter", { id });
  else if (c.nodes.size === names.length) c.crash(name);
  else {
    for (const one of names) if (!c.nodes.has(one)) c.start(one);
    // A node that is still starting cannot be crashed.
    c.until("all nodes run", () => c.nodes.size === names.length);
  }
  c.clock.advance(random.below(1_500));
}
