import { describe, expect, it } from "vitest";
import { Kvorum, op } from "#client";
import { supportedClusterVersion } from "#proto";
import { textOf } from "../support/client/http.ts";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { runCommand } from "../support/launcher/command.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { previousRelease, releases } from "./list.ts";
import { clockAt } from "./single-node.ts";
import {
  type Change,
  hashShards,
  keyspaces,
  laggingNode,
  nameOf,
  type ThreeNodes,
  unpackThreeNodes,
  violationsOf,
  type Write,
} from "./three-nodes.ts";
import { inspectStores } from "./three-nodes-stores.ts";
import { hasHardCases } from "./three-nodes-workload.ts";

const slow = { tags: ["slow"] };
/** The releases of cluster versions 1, 5 and 10. */
const [firstRelease, firstWithPrepares, lastBehindBarrier] = ["2427d1a", "8f93904", "cac09ed0"];

const scope = testScope();

/** A recorded cluster on this build. The test starts its nodes. */
class Reopened {
  readonly cluster: Cluster;
  readonly #recording: ThreeNodes;
  /** TTLs and idempotency records expire, so every process runs at the time of the recording. */
  readonly #offsetMs: number;

  private constructor(cluster: Cluster, recording: ThreeNodes, offsetMs: number) {
    this.cluster = cluster;
    this.#recording = recording;
    this.#offsetMs = offsetMs;
  }

  static async of(owner: Scope, release: string): Promise<Reopened> {
    const folder = owner.folder();
    const recording = unpackThreeNodes(release, folder);
    const found = await inspectStores(folder, recording.writes);
    expect(recording).toMatchObject(found);
    expect(recording).toSatisfy(hasHardCases);
    const offsetMs = recording.recordedAtMs + 1_000 - Date.now();
    const environment = clockAt(Date.now() + offsetMs);
    const cluster = await Cluster.start({
      folder,
      shards: hashShards,
      isStarted: false,
      environmentOf: () => ({ environment }),
      defer: (end) => owner.defer(end),
    });
    return new Reopened(cluster, recording, offsetMs);
  }

  /** @returns the nodes that have started */
  startWithout(missing?: string): readonly Member[] {
    const started = this.cluster.members.filter(({ name }) => name !== missing);
    for (const member of started) member.start();
    return started;
  }

  async command(...args: readonly string[]): Promise<void> {
    const { folder, hosts } = this.cluster;
    const urls = hosts.map(({ url }) => url).join(",");
    const options = { folder, environment: clockAt(Date.now() + this.#offsetMs) };
    const { code, out, err } = await runCommand(
      process.execPath,
      [kvorumMain, ...args, "--url", urls],
      options,
    );
    expect(code, `${out}${err}`).toBe(0);
  }

  /** The keys must be those of the recorded writes, followed by `later`. */
  async checkKeys(later: readonly Change[] = []): Promise<void> {
    const { writes, undecided, unfinished } = this.#recording;
    // The stores prove the outcomes of the prepared transactions, whatever their clients saw.
    const aborted = new Set(undecided.flatMap(({ changes }) => changes.map(nameOf)));
    const possible = writes.filter(({ changes }) => !changes.some((change) => aborted.has(nameOf(change))));
    const certain = [...unfinished, { changes: later }].map(({ changes }) => ({
      changes,
      isAcknowledged: true,
    }));
    expect(violationsOf([...possible, ...certain], await readAll(this.#connect()))).toEqual([]);
  }

  /** Checks the keys before and after new transactions, which also write those that were locked. */
  async check(): Promise<void> {
    await this.checkKeys();
    const { undecided, unfinished } = this.#recording;
    const kv = this.#connect();
    const locked = [...undecided, ...unfinished].flatMap(({ changes }) => changes);
    const added = keyspaces.flatMap((keyspace) => ["a", "z"].map((key) => ({ keyspace, key })));
    const changes = [...locked, ...added].map((one) => ({ ...one, value: `new ${nameOf(one)}` }));
    const version = async () => (await kv.admin.getCluster()).version;
    await until("the version is this build's", async () => (await version()) === supportedClusterVersion);
    for (const name of keyspaces) {
      const own = changes.filter(({ keyspace }) => keyspace === name);
      await kv.keyspace(name).txn({ then: own.map(({ key, value }) => op.put(key, value)) });
    }
    await this.checkKeys(changes);
  }

  #connect(): Kvorum {
    const urls = this.cluster.hosts.map(({ url }) => url);
    return new Kvorum({ urls, timeout: "1m", seams: { wallMs: () => Date.now() + this.#offsetMs } });
  }
}

async function readAll(kv: Kvorum): Promise<ReadonlyMap<string, string>> {
  const stored = new Map<string, string>();
  for (const keyspace of keyspaces)
    for await (const { key, value } of kv.keyspace(keyspace).scan({}))
      stored.set(
        nameOf({ keyspace, key }),
        value instanceof Uint8Array ? Buffer.from(value).toString() : String(value),
      );
  return stored;
}

/** Waits until the nodes name the missing one, and checks that they serve nothing meanwhile. */
async function untilAwaiting(started: readonly Member[], missing: string): Promise<void> {
  for (const { name, client } of started) {
    await until(`${name} awaits ${missing}`, async () => {
      const reply = await client.call("GET", "/readyz");
      if (reply.status === 503 && textOf(reply).includes(`waiting for ${missing};`)) return true;
      throw new Error(`${reply.status} ${textOf(reply)}`);
    });
    expect((await client.call("PUT", "/v1/kv/early", { body: "rejected" })).status).toBe(503);
  }
}

describe("three nodes that were killed under load", () => {
  for (const release of releases) {
    const options = release === firstWithPrepares ? {} : slow;
    it(
      `R132: those of ${release} open with every acknowledged write, and pass a scrub`,
      options,
      async () => {
        const reopened = await Reopened.of(scope, release);
        reopened.startWithout();
        await reopened.cluster.untilHealthy();
        await reopened.check();
        await reopened.command("scrub");
      },
    );
  }

  // Without n1 or n2, a quorum needs the lagging node.
  it.for([
    [firstRelease, "n1"],
    [firstWithPrepares, "n2"],
    [lastBehindBarrier, laggingNode],
  ] as const)("R132, R141: those of %s await %s, which starts late", slow, async ([release, late]) => {
    const reopened = await Reopened.of(scope, release);
    await untilAwaiting(reopened.startWithout(late), late);
    reopened.cluster.member(late).start();
    await reopened.cluster.untilHealthy();
    await reopened.check();
    await reopened.command("scrub");
  });

  it("R132: those of the previous release serve without n1, which starts late", slow, async () => {
    const reopened = await Reopened.of(scope, previousRelease);
    await Promise.all(reopened.startWithout("n1").map((member) => member.untilReady()));
    await reopened.checkKeys();
    reopened.cluster.member("n1").start();
    await reopened.cluster.untilHealthy();
    await reopened.check();
    await reopened.command("scrub");
  });

  it.for([
    [firstRelease, laggingNode],
    [lastBehindBarrier, "n1"],
  ] as const)(
    "R132, R141: those of %s serve once the missing %s is removed",
    slow,
    async ([release, missing]) => {
      const reopened = await Reopened.of(scope, release);
      const started = reopened.startWithout(missing);
      await untilAwaiting(started, missing);
      // Only a node that is down can be removed, which takes five minutes by default.
      await reopened.command("config", "set", "down_after_ms=2000");
      await until(`${missing} is down`, async () => {
        const { body } = await started[0]!.client.call("GET", `/v1/admin/nodes/${missing}`);
        return JSON.parse(body.toString()).liveness === "down";
      });
      await reopened.command("nodes", "rm", missing, "--force");
      await Promise.all(started.map((member) => member.untilReady()));
      await reopened.check();
    },
  );
});

it("the comparison reports a lost write, half a transaction, a returned key and a stray one", () => {
  const change = (key: string, value: string | null): Change => ({ keyspace: "default", key, value });
  const writes: Write[] = [
    { changes: [change("kept", "1")], isAcknowledged: true },
    { changes: [change("kept", "2")], isAcknowledged: false },
    { changes: [change("deleted", "3")], isAcknowledged: true },
    { changes: [change("deleted", null)], isAcknowledged: true },
    { changes: [change("left", "4"), change("right", "5")], isAcknowledged: false },
  ];
  const check = (keys: Record<string, string>): string[] =>
    violationsOf(writes, new Map(Object.entries(keys).map(([key, value]) => [`default/${key}`, value])));
  expect(check({ kept: "1" })).toEqual([]);
  expect(check({ kept: "2", left: "4", right: "5" })).toEqual([]);
  expect(check({ deleted: "3", left: "4", stray: "6" })).toEqual([
    "default/kept is null, not 1",
    "default/deleted is 3, not null",
    "default/left is 4, not null",
    "default/stray is 6, not null",
  ]);
});
