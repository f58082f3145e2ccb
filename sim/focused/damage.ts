/**
 * R104, R105, R117: the nodes' stores are damaged in turn under load, beside crashes, absent nodes and
 * other damaged stores.
 * @module
 */
import { Placement } from "#placement";
import { emptyTxn, isVacancy, joinReplyCodec, joinRequestCodec, latin1Of } from "#proto";
import type { ScanOutcome, TxnOutcome } from "#router/routing";
import { type Random, seededRandom } from "#runtime";
import type { Wire } from "#transport";
import { Violation } from "../checker/violation.ts";
import type { SimNode } from "../cluster/sim-node.ts";
import { calmPlan } from "../mutants/calm-plan.ts";
import type { Plan } from "../plan.ts";
import { pickOne, pickSome } from "../workload/choices.ts";
import { keyOf } from "../workload/router-calls.ts";
import type { Focus, FocusedRun } from "./run.ts";

const timeoutMs = 2_000;
const rounds = 3;
const keepServing = "all shards keep serving (R117)";

type Case = (run: FocusedRun, random: Random) => Promise<void>;

const withSecondBadBlock = { plan, phases: phasesOf([secondBadBlock]) };

export const damage: Focus = {
  name: "damage",
  plan,
  phases: phasesOf([foundByRead, minorityIsDamaged, nodesCrash, quorumIsDown, damagedAgain, secondBadBlock]),
  mutants: [
    {
      name: "damaged-copy-serves",
      about: "R104: a node keeps its replicas running after a checksum has failed",
      node: (node) => {
        node.noteDamage = () => {};
        node.isWithdrawn = () => true;
      },
      runs: { plan, phases: phasesOf([foundByRead]) },
    },
    {
      name: "damaged-replica-returns-empty",
      about: "R105: a node deletes its damaged store at once, and its replicas return under their ids",
      wire: (wire) => releasingAtOnce(wire, 1),
      runs: { plan, phases: phasesOf([minorityIsDamaged]) },
    },
    {
      name: "needed-store-deleted",
      about: "R105: a node deletes its damaged store although its groups have no quorum without it",
      wire: (wire) => releasingAtOnce(wire, 1_000),
      runs: { plan, phases: phasesOf([quorumIsDown]) },
    },
    {
      name: "unread-copies-trusted",
      about: "R117: a damaged store is given up although the other copies have not been read",
      install: () => {
        const { start } = Placement.prototype;
        Placement.prototype.start = function (this: Placement) {
          const onMark = this.localCheck.onMark.bind(this.localCheck);
          this.localCheck.onMark = (mark) => onMark({ ...mark, ranges: [] });
          start.call(this);
        };
        return () => {
          Placement.prototype.start = start;
        };
      },
      runs: withSecondBadBlock,
    },
    {
      name: "needed-node-withdraws",
      about: "R117: a damaged node stops its replicas although their groups have no quorum without it",
      stalls: keepServing,
      node: (node) => {
        const noteDamage = node.noteDamage.bind(node);
        node.noteDamage = (reason) => {
          noteDamage(reason);
          node.withdraw();
        };
      },
      runs: withSecondBadBlock,
    },
  ],
};

/** Turns each response to a notice of damage into a release. */
function releasingAtOnce(wire: Wire, replicaIdMin: number): Wire {
  const headerBytes = 7;
  const publish = wire.publish.bind(wire);
  const subscribe = wire.subscribe.bind(wire);
  let round: string | undefined;
  wire.publish = (subject, data, reply) => {
    const isRequest = subject.includes(".join.x");
    const request = isRequest ? joinRequestCodec.decode(data.subarray(headerBytes)) : undefined;
    if (request?.kind === "probe") round = request.damage?.round;
    return publish(subject, data, reply);
  };
  wire.subscribe = (inbox, receive) =>
    subscribe(inbox, (subject, data, noResponders) => {
      if (round === undefined || noResponders || !inbox.includes(".x"))
        return receive(subject, data, noResponders);
      const reply = joinReplyCodec.decode(data.subarray(headerBytes));
      if (reply.kind === "candidate") return;
      const { clusterId } = reply;
      const body = joinReplyCodec.encode({
        kind: "released",
        clusterId,
        round,
        replicaIdMin,
        clusterVersion: 1,
      });
      receive(subject, Buffer.concat([data.subarray(0, headerBytes), body]), false);
    });
  return wire;
}

function plan(seed: number): Plan {
  const nodes = pickOne(seededRandom(`damage/${seed}`), [3, 3, 5]);
  return {
    ...calmPlan(seed),
    nodes,
    replicas: nodes,
    shards: 2,
    partition: seed % 2 === 0 ? "hash" : "range",
  };
}

function phasesOf(cases: readonly Case[]): Focus["phases"] {
  return async (run) => {
    const { cluster, plan } = run;
    const random = run.world.random.fork("damage");
    await run.form();
    await run.complete("the settings change", 10_000, () =>
      run.wait<true>((done) =>
        cluster.admin.configure({ placement_replicas: plan.replicas }, () => done(true)),
      ),
    );
    await untilWhole(run);
    const acknowledged = startLoad(run);
    for (let round = 0; round < rounds; round++) {
      await run.advance(random.below(500));
      await pickOne(random, cases)(run, random);
      await untilWhole(run);
    }
    await run.heal();
    await run.complete("the keys can be read", 15_000, () => checkKeys(run, random, acknowledged));
  };
}

async function foundByRead(run: FocusedRun, random: Random): Promise<void> {
  const find = pickOne(random, run.cluster.nodes).corruptTable();
  find("background read");
  await run.advance(1_000);
}

async function minorityIsDamaged(run: FocusedRun, random: Random): Promise<void> {
  const nodes = pickSome(random, run.cluster.nodes, (run.plan.replicas - 1) / 2);
  await corrupt(run, random, nodes);
  run.count(nodes.length === 1 ? "one store damaged" : "two stores damaged at once");
}

async function nodesCrash(run: FocusedRun, random: Random): Promise<void> {
  const damaged = pickOne(random, run.cluster.nodes);
  await corrupt(run, random, [damaged]);
  for (let crashes = 0; crashes < 4; crashes++) {
    await run.advance(random.below(1_500));
    const node = random.chance(0.5) ? damaged : pickOne(random, run.cluster.nodes);
    node.kill({ keep: "random" });
    node.start();
  }
  run.count("crashes during a repair");
}

async function quorumIsDown(run: FocusedRun, random: Random): Promise<void> {
  const damaged = pickOne(random, run.cluster.nodes);
  const others = run.cluster.nodes.filter((node) => node !== damaged);
  const absent = pickSome(random, others, others.length / 2);
  const { diskName } = damaged;
  for (const node of absent) node.kill({ keep: "random" });
  await run.advance(random.below(1_500));
  await corrupt(run, random, [damaged]);
  await run.advance(4_000);
  if (damaged.diskName !== diskName)
    throw new Violation(
      "a needed store is kept",
      `${damaged.name} has deleted its store without a quorum (R105)`,
    );
  for (const node of absent) node.start();
  run.count("stores kept without a quorum");
}

async function damagedAgain(run: FocusedRun, random: Random): Promise<void> {
  const node = pickOne(random, run.cluster.nodes);
  const { diskName } = node;
  await corrupt(run, random, [node]);
  await run.until("the store is replaced", 30_000, () =>
    node.diskName === diskName ? node.name : undefined,
  );
  await run.advance(random.below(600));
  await corrupt(run, random, [node]);
  run.count("stores damaged again during their repair");
}

/** A minority is damaged, and a node that its repair needs has a bad block that no request reads. */
async function secondBadBlock(run: FocusedRun, random: Random): Promise<void> {
  const { cluster, plan } = run;
  const second = pickOne(random, cluster.nodes);
  const others = cluster.nodes.filter((node) => node !== second);
  const first = pickSome(random, others, (plan.replicas - 1) / 2);
  const disks = new Set([second, ...first].map(({ diskName }) => diskName));
  const isReplaced = ({ diskName }: SimNode): boolean => !disks.has(diskName);
  const shards = await run.complete(
    "placement has a leader",
    10_000,
    async () => cluster.admin.placement()?.shards,
  );
  second.corruptTable(pickOne(random, shards));
  await corrupt(run, random, first);
  const untilMs = run.nowMs + 90_000;
  while (![second, ...first].every(isReplaced)) {
    await run.complete(keepServing, 10_000, () => checkKeys(run, random, []));
    await run.advance(100);
    if (first.some(isReplaced) && !second.hasRecordedDamage && !isReplaced(second))
      throw new Violation("the other copies are read first", `${second.name} has an unread bad block (R117)`);
    if (run.nowMs > untilMs) throw new Violation("both repairs end (R117)", cluster.describeReadiness());
  }
  run.count("repairs beside a second bad block");
}

/** A read may find the damage. Otherwise a compaction does. */
async function corrupt(run: FocusedRun, random: Random, nodes: readonly SimNode[]): Promise<void> {
  const compactions = nodes.map((node) => node.corruptTable());
  await run.advance(random.below(800));
  for (const compact of compactions) compact();
}

function untilWhole(run: FocusedRun): Promise<void> {
  const { cluster, plan } = run;
  return run.until("every group has all its replicas", 60_000, () => {
    const placement = cluster.admin.placement();
    if (placement === undefined || !cluster.isReady) return cluster.describeReadiness();
    const lacking = [placement.own, ...placement.shards].find(
      ({ replicas }) =>
        replicas.length !== plan.replicas ||
        replicas.some(({ role, nodeId }) => role !== "voter" || isVacancy(nodeId)),
    );
    return lacking && `group ${lacking.id} has ${JSON.stringify(lacking.replicas)}`;
  });
}

/** @returns the acknowledged keys. The clients keep adding to the list. */
function startLoad(run: FocusedRun): readonly string[] {
  const acknowledged: string[] = [];
  let written = 0;
  run.startClients("writers", 2, 150, async (random) => {
    const key = `k${++written}`;
    const op = { kind: "put", key: keyOf(key), value: new Uint8Array(50), contentType: "" } as const;
    const endpoint = run.pick(random, run.cluster.nodes);
    const outcome = await run.send<TxnOutcome>(endpoint, `put ${key}`, timeoutMs, ({ router }, done) =>
      router.execute({ keyspace: "default", txn: { ...emptyTxn, then: [op] }, timeoutMs }, done),
    );
    if (outcome?.kind === "applied") acknowledged.push(key);
  });
  run.startClients(
    "readers",
    2,
    400,
    async (random) => void (await checkKeys(run, random, [...acknowledged])),
  );
  return acknowledged;
}

/** @returns undefined if the keys could not be read */
async function checkKeys(
  run: FocusedRun,
  random: Random,
  keys: readonly string[],
): Promise<true | undefined> {
  const range = { start: keyOf(""), end: keyOf("") };
  const page = { consistency: "linearizable", reverse: false, keysOnly: true, limit: 10_000 } as const;
  const node = run.pick(random, run.cluster.nodes);
  const scanned = await run.send<ScanOutcome>(node, "scan", timeoutMs, ({ router }, done) =>
    router.scan({ keyspace: "default", range, maxBytes: 2 ** 20, timeoutMs, ...page }, done),
  );
  if (scanned?.kind !== "scanned" || scanned.rest !== undefined) return undefined;
  const found = new Set(scanned.items.map(({ key }) => latin1Of(key)));
  const lost = keys.filter((key) => !found.has(key));
  if (lost.length > 0) throw new Violation("damage loses no write", `acknowledged keys ${lost} are lost`);
  if (node.hasRecordedDamage) run.count("scans through a damaged node");
  return true;
}
