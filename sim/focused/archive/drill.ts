import { Archiver, BackupError, clusterSource, type Environment, promoteStandby, Replayer } from "#backup";
import { fetchAll } from "#backup/testing";
import type { Random } from "#runtime";
import { calmLink } from "#transport/testing";
import { checkStandby, positionsOf } from "../../checker/past/standbys.ts";
import { Violation } from "../../checker/violation.ts";
import type { Plan } from "../../plan.ts";
import type { FocusedRun } from "../run.ts";
import { Audit } from "./audit.ts";
import { ClientProcess } from "./client-process.ts";
import { FaultyStore } from "./faulty-store.ts";
import { Load } from "./load.ts";
import type { ArchivePlan } from "./plan.ts";
import { RebuildDrill } from "./rebuild.ts";
import type { RequestFaults } from "./request-faults.ts";
import { RestoreDrill } from "./restore.ts";
import { isIncompleteStop, Service } from "./service.ts";
import { Site } from "./site.ts";

/** An archiver's timers are made for weeks: a takeover needs 5 s, and a stalled feed 10 s. */
const archiverSpeed = 10;
const replayerSpeed = 2;
/** The time between two segments, in the world's time. */
const intervalMs = 200;
/** A new cluster becomes a standby only after its routers have had this long to register. */
const registrationMs = 5_000;
const catchUpMsMax = 30_000;

/**
 * The phases of a run: a source, its archive and a standby under faults; a promotion; a restore or a rebuild.
 */
export class Drill {
  readonly #run: FocusedRun;
  readonly #plan: ArchivePlan;
  readonly #source: Site;
  readonly #standby: Site;
  readonly #storeFaults: RequestFaults = { target: "store", probability: 0 };
  readonly #store: FaultyStore;
  readonly #load: Load;
  readonly #archivers: Service;
  readonly #replayers: Service;
  /** The operator's process, which no fault hits. */
  readonly #operator: ClientProcess;
  readonly #audit: Audit;
  /** The position that a replayer has offered to discard. */
  #reload: string | undefined;
  #isPromoted = false;
  #needsRepair = false;

  constructor(run: FocusedRun, plan: ArchivePlan) {
    this.#run = run;
    this.#plan = plan;
    this.#source = new Site(run, run.cluster);
    this.#standby = new Site(run, run.addCluster("standby", this.#plan.standby));
    this.#store = new FaultyStore(run, this.#storeFaults);
    this.#load = new Load(run, this.#source.timeline);
    this.#operator = new ClientProcess(run, "operator");
    this.#audit = new Audit(run, this.#source.timeline, this.#source.environmentFor(this.#operator));
    this.#archivers = new Service(run, {
      name: "archiver",
      speed: archiverSpeed,
      main: (process) => this.#archive(process),
      mayFail: (error) => this.#mayArchiverFail(error),
    });
    this.#replayers = new Service(run, {
      name: "replayer",
      speed: replayerSpeed,
      main: (process) => this.#replay(process),
      mayFail: (error) => this.#mayReplayerFail(error),
    });
  }

  /** @throws Violation */
  async play(): Promise<void> {
    const run = this.#run;
    const { timeline } = this.#source;
    await this.#start();
    await this.#injectFaults();
    const lastMicros = timeline.ledger.transactions.at(-1)?.micros ?? 0;
    // A lost segment may be later than the last write.
    const afterLossMicros = run.world.clock.wallMicros() + 1_000 * run.plan.wallOffsetMsMax;
    const isRestorable = await this.#awaitArchive(this.#hasLostObject ? afterLossMicros : lastMicros);
    this.#loseSource();
    if (isRestorable) await this.#failOver(lastMicros);
    checkStandby(this.#standby.timeline, timeline, run.clockErrorMs);
    this.#countPositions();
    await this.#audit.checkVersions(this.#store);
    if (isRestorable) await (this.#plan.rebuilds ? this.#rebuild() : this.#restore());
  }

  async #rebuild(): Promise<void> {
    const run = this.#run;
    const { standby, startsClosed } = this.#plan;
    const plan: Plan = { ...standby, nodes: 1, replicas: 1, ...(startsClosed ? { isClosed: true } : {}) };
    for (const node of this.#standby.cluster.nodes) node.kill({ keep: "all" });
    const target = new Site(run, run.addCluster("new cluster", plan));
    target.cluster.start();
    await run.advance(registrationMs);
    target.requestFaults.probability = this.#plan.requestFaults;
    const rebuild = new RebuildDrill(run, this.#source.timeline, target, this.#store.memory.objects);
    const client = startsClosed ? rebuild.startClient() : undefined;
    await run.complete("the cluster can be rebuilt", catchUpMsMax, () => rebuild.attempt());
    if (client === undefined) return;
    await run.until("a rebuilt cluster serves its client", catchUpMsMax, () =>
      client.isServed ? undefined : "it is still rejected",
    );
  }

  async #restore(): Promise<void> {
    const run = this.#run;
    const restore = new RestoreDrill(run, this.#source.timeline, this.#standby, this.#store.memory.objects);
    this.#standby.requestFaults.probability = this.#plan.restoreFaults;
    await run.complete("the archive can be restored", catchUpMsMax, () => restore.attempt());
  }

  async #start(): Promise<void> {
    const run = this.#run;
    const { second, dropsChanges } = this.#plan;
    this.#standby.cluster.start();
    await run.advance(registrationMs);
    await run.form();
    const { admin } = run.cluster;
    if (dropsChanges) await this.#insist((done) => admin.configure({ watch_keep_ms: 1_000 }, done));
    if (second !== undefined) admin.createKeyspace({ name: "second", partition: second, shards: 2 });
    await this.#untilStandbyIsReady();
    run.startClients("writers", 2, 150, async (random) => void (await this.#load.write(random)));
    await run.advance(200);
    this.#archivers.start();
    await run.until("the archive is created", catchUpMsMax, () =>
      this.#store.versions.length > 0 ? undefined : "the store is empty",
    );
    this.#replayers.start();
    if (this.#plan.isEarly) return;
    await run.until("the standby follows", catchUpMsMax, () =>
      positionsOf(this.#standby.timeline).at(-1)?.position.phase === "following"
        ? undefined
        : "it is loading",
    );
  }

  async #insist(request: (done: () => void) => void): Promise<void> {
    await this.#run.complete("a setting is accepted", catchUpMsMax, async () => {
      await this.#run.wait<void>(request);
      return true;
    });
  }

  #untilStandbyIsReady(): Promise<void> {
    const { cluster } = this.#standby;
    return this.#run.until("the standby is ready", catchUpMsMax, () =>
      cluster.isReady ? undefined : cluster.describeReadiness(),
    );
  }

  async #injectFaults(): Promise<void> {
    const run = this.#run;
    const plan = this.#plan;
    const { cluster } = this.#source.environmentFor(this.#operator);
    this.#setRequestFaults(plan.storeFaults, plan.requestFaults);
    if (plan.hasLeases)
      run.startClients("lease holder", 1, 1_000, (random) => this.#load.attach(random, cluster));
    if (plan.changesKeyspaces)
      run.startClients("keyspaces", 1, 1, (random) => this.#load.changeKeyspace(random));
    for (const [i, service] of [this.#archivers, this.#replayers].entries())
      this.#disturb(service, run.world.random.fork(`process faults ${i}`));
    if (plan.promotesAtMs !== undefined) {
      void run
        .sleep(plan.promotesAtMs)
        .then(() => this.#tryPromotion().catch((error: unknown) => run.fail(error)));
    } else run.startClients("standby's client", 1, 500, (random) => this.#writeToStandby(random));
    if (plan.losesObjectAtMs !== undefined)
      run.world.clock.after(plan.losesObjectAtMs, () => {
        if (run.isLoading) this.#store.loseObject(run.world.random.fork("loss"));
      });
    this.#standby.cluster.setNetwork({ ...calmLink, ...plan.standby.network });
    this.#standby.cluster.faults.schedule(plan.standby.faults);
    await run.injectFaults();
    this.#setRequestFaults(0, 0);
    this.#standby.cluster.heal();
    await run.heal();
    await this.#untilStandbyIsReady();
  }

  #setRequestFaults(store: number, clusters: number): void {
    this.#storeFaults.probability = store;
    for (const { requestFaults } of [this.#source, this.#standby]) requestFaults.probability = clusters;
  }

  #disturb(service: Service, random: Random): void {
    const run = this.#run;
    run.world.clock.after(random.below(this.#plan.processFaultMsMax), () => {
      if (!run.isLoading) return;
      service.disturb(random);
      this.#disturb(service, random);
    });
  }

  async #writeToStandby(random: Random): Promise<void> {
    if (positionsOf(this.#standby.timeline).length === 0) return;
    const outcome = await this.#load.write(random, this.#standby.cluster);
    if (outcome?.kind === "applied") throw new Violation("a standby rejects writes", "it has applied one");
    if (outcome?.kind === "failed" && outcome.code === "standby")
      this.#run.count("writes that a standby rejected");
  }

  /**
   * Waits until the source lists its archive as healthy up to a time, and all that it lists can be
   * restored. After a loss that needs a check and a new base (R94).
   * @returns false if the archivers have left the loss to an operator
   */
  #awaitArchive(lastMicros: number): Promise<boolean> {
    const { cluster } = this.#source.environmentFor(this.#operator);
    return this.#run.complete("the archive is as the cluster lists it", catchUpMsMax, async () => {
      if (this.#needsRepair) return false;
      const [record] = await fetchAll<"Archive">(cluster.open(), "/v1/admin/archives").catch(
        (error: unknown) => {
          if (error instanceof BackupError) return [];
          throw error;
        },
      );
      if (record?.state !== "ok" || (record.restorable?.to ?? 0) < lastMicros) return undefined;
      if (await this.#audit.isTrue(record, this.#store.memory.objects)) return true;
      if (this.#hasLostObject) return undefined;
      throw new Violation("a listed time restores", JSON.stringify(record));
    });
  }

  get #hasLostObject(): boolean {
    return this.#store.intactVersions !== undefined;
  }

  #loseSource(): void {
    const { cluster } = this.#source;
    this.#run.note("the source is lost");
    this.#archivers.kill();
    cluster.compareStates();
    for (const node of cluster.nodes) node.kill({ keep: "all" });
  }

  async #failOver(lastMicros: number): Promise<void> {
    const run = this.#run;
    await run.until("the standby has every write", catchUpMsMax, () => {
      const position = positionsOf(this.#standby.timeline).at(-1)?.position;
      const isCurrent = position?.phase === "following" && (position.time ?? 0) >= lastMicros;
      return isCurrent || position?.phase === "promoted" ? undefined : `it is at ${JSON.stringify(position)}`;
    });
    await run.complete("the standby can be promoted", catchUpMsMax, () => this.#tryPromotion());
    await run.until("a promotion ends the replayers", catchUpMsMax, () =>
      this.#replayers.isRunning ? "one is running" : undefined,
    );
  }

  /** @returns undefined if it has failed, as it must while the standby is loading */
  async #tryPromotion(): Promise<true | undefined> {
    if (this.#isPromoted) return true;
    // Before its first position, a replayer would make the promoted cluster a standby again.
    if (positionsOf(this.#standby.timeline).length === 0) return undefined;
    this.#reload = undefined;
    this.#run.note("OPERATOR promote");
    try {
      // The operator wrongly declares that the primary has stopped, so that a promotion can meet any replay.
      const { cluster } = this.#standby.environmentFor(this.#operator);
      await promoteStandby(cluster, { until: 1 });
    } catch (error) {
      if (error instanceof BackupError) return undefined;
      throw error;
    }
    this.#isPromoted = true;
    this.#replayers.endSupervision();
    if (this.#run.isLoading) this.#run.count("promotions under faults");
    return true;
  }

  #archive(process: ClientProcess): Promise<void> {
    const { baseEveryMs, keepMs } = this.#plan;
    const environment = this.#source.environmentFor(process);
    const { cluster, clock, random, log } = environment;
    const archiver = new Archiver({
      intervalMs: intervalMs * archiverSpeed,
      baseEveryMs,
      keepMs,
      keyspace: undefined,
      store: this.#store.openFor(process),
      source: clusterSource(cluster, intervalMs),
      clock,
      random,
      log: (text) => {
        this.#countEvent(text);
        log(text);
      },
    });
    process.onStop(() => archiver.stop());
    return archiver.run();
  }

  #replay(process: ClientProcess): Promise<unknown> {
    const environment: Environment = this.#standby.environmentFor(process);
    const options = {
      overwrite: false,
      confirm: () => Promise.resolve(),
      reload: this.#reload,
      batchChangesMax: this.#plan.batchChangesMax,
    };
    return new Replayer(environment, this.#store.openFor(process), options).run();
  }

  #mayArchiverFail(error: BackupError): boolean {
    if (isIncompleteStop(error)) return true;
    if (!this.#hasLostObject || !error.message.includes("repair it from a copy")) return false;
    this.#run.count("archivers that left a loss to the operator");
    this.#needsRepair = true;
    return true;
  }

  /** The operator follows the advice to reload, if changes can have been dropped, pruned or lost. */
  #mayReplayerFail({ message }: BackupError): boolean {
    if (message.includes("has taken over this standby")) {
      this.#run.count("replayers that another one replaced");
      return true;
    }
    const { dropsChanges, keepMs } = this.#plan;
    const reload = /--reload (\w+)/.exec(message)?.[1];
    const mayHaveGap = dropsChanges || keepMs !== undefined || this.#hasLostObject;
    if (reload === undefined) return this.#hasLostObject && /is damaged|cannot restore/.test(message);
    if (!mayHaveGap) return false;
    this.#run.count("reloads of a standby");
    this.#reload = reload;
    return true;
  }

  #countEvent(text: string): void {
    const events = {
      "archivers that lost a segment to another": /^another follower writes/,
      "losses that an archiver found": /is damaged/,
      "bases stored": /stored a base/,
      prunings: /^pruned/,
      "keyspaces created under an archiver": /: created;/,
      "keyspaces whose archiving ended": /: archived up to/,
      "feeds that had lost changes": /: compacted;/,
    };
    for (const [what, pattern] of Object.entries(events)) if (pattern.test(text)) this.#run.count(what);
  }

  #countPositions(): void {
    for (const { position } of positionsOf(this.#standby.timeline)) {
      const { phase, beyond = 0, load } = position;
      this.#run.count(`positions of a standby that is ${phase}`);
      if (beyond > 1) this.#run.count("positions between transactions of one time");
      if (load?.from !== undefined) this.#run.count("positions in a change of keyspaces");
    }
  }
}
