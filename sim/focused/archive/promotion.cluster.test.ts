// @module-tag slow
import { describe, expect, it } from "vitest";
import {
  Archiver,
  awaitArchiveEnd,
  BackupError,
  type Cluster,
  ClusterError,
  clusterSource,
  fetchStatus,
  promoteStandby,
  Replayer,
  type Store,
} from "#backup";
import { calmPlan } from "../../mutants/calm-plan.ts";
import { type FocusedRun, runFocused } from "../run.ts";
import { ClientProcess } from "./client-process.ts";
import { FaultyStore } from "./faulty-store.ts";
import { Site } from "./site.ts";

const hourMicros = 3_600_000_000;
const advancing = expect.stringContaining("the archive still advances");
const waitMsMax = 100_000;

/** A primary with its archiver, and a standby with its replayer, whose timers run at the real pace. */
class Fixture {
  readonly primary: Site;
  readonly standby: Site;
  readonly store: FaultyStore;
  archiver!: ClientProcess;
  replayer!: ClientProcess;
  readonly run: FocusedRun;
  #processes = 0;

  constructor(run: FocusedRun) {
    this.run = run;
    this.primary = new Site(run, run.cluster);
    this.standby = new Site(run, run.addCluster("standby", run.plan));
    this.store = new FaultyStore(run, { target: "store", probability: 0 });
  }

  async start(intervalMs: number): Promise<void> {
    const { run } = this;
    this.standby.cluster.start();
    await run.advance(5_000);
    await run.form();
    await this.send(this.primary, "PUT", "a");
    this.archiver = this.#process();
    const { cluster, clock, random, log } = this.primary.environmentFor(this.archiver);
    const options = { intervalMs, baseEveryMs: 86_400_000, keepMs: undefined, keyspace: undefined };
    const store = this.store.openFor(this.archiver);
    const source = clusterSource(cluster, intervalMs);
    new Archiver({ ...options, store, source, clock, random, log }).run().catch((error) => run.fail(error));
    await run.until("the archive exists", waitMsMax, () =>
      this.store.versions.length > 0 ? undefined : "no",
    );
    this.startReplayer();
    const { cluster: standby } = this.standby.environmentFor(this.#process());
    await run.complete("the standby follows", waitMsMax, async () => {
      const { state, contact } = await fetchStatus(standby);
      return state === "following" ? contact : undefined;
    });
  }

  startReplayer(through = (cluster: Cluster): Cluster => cluster): void {
    this.replayer = this.#process();
    const environment = this.standby.environmentFor(this.replayer);
    const options = { overwrite: false, confirm: async () => {}, reload: undefined };
    const context = { ...environment, cluster: through(environment.cluster) };
    new Replayer(context, this.store.openFor(this.replayer), options)
      .run()
      .catch((error) => this.run.fail(error));
  }

  /** @returns the body of the response */
  send(site: Site, method: "GET" | "PUT" | "DELETE", key: string): Promise<string> {
    const api = site.environmentFor(this.#process()).cluster.open();
    const request = { method, path: `/v1/kv/${key}`, ...(method === "PUT" ? { body: "1" } : {}) };
    return this.run.complete("a response", 10_000, async () =>
      Buffer.from((await api.call(request)).body).toString(),
    );
  }

  losePrimary(): void {
    for (const node of this.primary.cluster.nodes) node.kill({ keep: "all" });
  }

  /** What `kvorum promote` does. @returns "primary", or the message of the rejection */
  command(openStore = (client: ClientProcess): Store => this.store.openFor(client)): Promise<string> {
    const client = this.#process();
    const environment = this.standby.environmentFor(client);
    const access = { location: undefined, openStore: async () => openStore(client) };
    return this.#outcome(async () => {
      const { promotion } = await awaitArchiveEnd(
        environment,
        await fetchStatus(environment.cluster),
        access,
      );
      return promoteStandby(environment.cluster, promotion);
    });
  }

  /** @returns "primary", or the message of the rejection */
  route(promotion = {}): Promise<string> {
    return this.#outcome(() =>
      promoteStandby(this.standby.environmentFor(this.#process()).cluster, promotion),
    );
  }

  #outcome(promote: () => Promise<{ readonly state: string }>): Promise<string> {
    const messageOf = (error: unknown) =>
      error instanceof BackupError ? error.message : Promise.reject(error);
    return this.run.complete("the promotion ends", waitMsMax, () =>
      promote().then(({ state }) => state, messageOf),
    );
  }

  #process(): ClientProcess {
    return new ClientProcess(this.run, `process ${++this.#processes}`);
  }
}

async function simulate(play: (fixture: Fixture) => Promise<void>, intervalMs = 500): Promise<void> {
  const plan = (seed: number) => ({
    ...calmPlan(seed),
    nodes: 1,
    replicas: 1,
    shards: 1,
    statelessRouters: 0,
  });
  const phases = async (run: FocusedRun): Promise<void> => {
    const fixture = new Fixture(run);
    await fixture.start(intervalMs);
    await play(fixture);
  };
  const { violation, report } = await runFocused({ name: "promotion", plan, phases, mutants: [] }, 1);
  expect(violation, report).toBeUndefined();
}

/** Rejects a report with `stopped`, as a node of cluster version 11 does. */
function rejectingStopped(cluster: Cluster): Cluster {
  const rejection = new ClusterError("usage", "unknown field", { code: "bad_parameter" });
  const open: Cluster["open"] = (rotation) => {
    const api = cluster.open(rotation);
    const json: typeof api.json = (request) =>
      String(request.body).includes('"stopped"') ? Promise.reject(rejection) : api.json(request);
    return { ...api, json };
  };
  return { ...cluster, open };
}

describe("R94: the command and the route reject a promotion beside a primary that", () => {
  it.each([
    ["is idle", 500, 70_000],
    ["is idle, and whose archiver notices the end of its pause late", 25_000, 50_000],
    ["is idle, with the longest --interval", 60_000, 0],
  ])("%s", (_, intervalMs, idleMs) =>
    simulate(async (fixture) => {
      for (let ms = 0; ms <= idleMs; ms += 2_000) {
        expect(await fixture.route()).toEqual(advancing);
        await fixture.run.advance(2_000);
      }
      expect(await fixture.command()).toEqual(advancing);
    }, intervalMs),
  );

  it("only deletes, also if the replayer has just restarted or is dead", () =>
    simulate(async (fixture) => {
      await fixture.send(fixture.primary, "DELETE", "a");
      fixture.replayer.kill();
      fixture.startReplayer();
      expect([await fixture.command(), await fixture.route()]).toEqual([advancing, advancing]);
      fixture.replayer.kill();
      await fixture.run.advance(11_000);
      expect([await fixture.route(), await fixture.command()]).toEqual([
        expect.stringContaining("silent"),
        advancing,
      ]);
    }));

  it("is idle, and whose clock was set back, so that its commit times stand still", () =>
    simulate(async (fixture) => {
      for (const node of fixture.primary.cluster.nodes) node.jumpWall(-hourMicros);
      expect([await fixture.command(), await fixture.route()]).toEqual([advancing, advancing]);
    }));
});

describe("R94: a standby is promoted with the last archived write of a lost primary", () => {
  async function writeAndLose(fixture: Fixture): Promise<void> {
    await fixture.send(fixture.primary, "PUT", "last");
    await fixture.run.advance(2_000);
    fixture.losePrimary();
  }
  async function expectPromoted(fixture: Fixture, outcome: Promise<string>): Promise<void> {
    expect([await outcome, await fixture.send(fixture.standby, "GET", "last")]).toEqual(["primary", "1"]);
  }

  it("by the route, whichever clock is ahead", () =>
    simulate(async (fixture) => {
      for (const node of fixture.primary.cluster.nodes) node.jumpWall(hourMicros);
      await writeAndLose(fixture);
      expect(await fixture.route()).toEqual(advancing);
      await fixture.run.advance(30_000);
      await expectPromoted(fixture, fixture.route());
    }));

  it("after a replayer that lagged has caught up", () =>
    simulate(async (fixture) => {
      fixture.replayer.pause(4_000);
      await writeAndLose(fixture);
      await expectPromoted(fixture, fixture.command());
    }));

  it("without a replayer, but not while the store is unreachable", () =>
    simulate(async (fixture) => {
      fixture.replayer.kill();
      await writeAndLose(fixture);
      const silent = (client: ClientProcess): Store => ({
        ...fixture.store.openFor(client),
        read: () => new Promise(() => {}),
      });
      expect(await fixture.command(silent)).toMatch(/silent.*--force/s);
      await expectPromoted(fixture, fixture.command());
    }));

  it("during an upgrade, while the reports lack `stopped`", () =>
    simulate(async (fixture) => {
      fixture.replayer.kill();
      fixture.startReplayer(rejectingStopped);
      expect(await fixture.command()).toEqual(advancing);
      await writeAndLose(fixture);
      await expectPromoted(fixture, fixture.command());
    }));
});
