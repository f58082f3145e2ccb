import { awaitRelease, readIdentity, readSequence } from "#node";
import type { BootstrapOptions } from "#node/config";
import { type GroupId, groupRow, metaTags, type NodeId, type ShardDescriptor } from "#proto";
import { Core } from "#raft/core";
import type { StateMachine } from "#raft/host";
import { type Clock, invariant, type Random, seededRandom, VirtualClock } from "#runtime";
import { readExpiryRow, ShardStateMachine, versionLogViolation } from "#shard";
import { type Batch, type Engine, families, type Range, StorageError } from "#storage";
import { type CrashOptions, MemoryDisk } from "#storage/testing";
import type { Wire } from "#transport";
import type { LeaseHolder } from "../checker/invariants/leader-lease.ts";
import { Violation } from "../checker/violation.ts";
import { CorruptibleEngine, type CorruptTable, corruption } from "../faults/corrupt-table.ts";
import { damageJournal } from "../faults/journal-damage.ts";
import type { MutantSite } from "../mutants/mutant.ts";
import type { MachinesPlan } from "../plan.ts";
import { CommitProbe } from "../probes/commit-probe.ts";
import { probedCore } from "../probes/core-probe.ts";
import { EngineProbe } from "../probes/engine-probe.ts";
import { LedgerProbe } from "../probes/ledger-probe.ts";
import { hashOfRows, MachineProbe } from "../probes/machine-probe.ts";
import { StallProbe } from "../probes/stall-probe.ts";
import { tracedWire } from "../probes/traced-wire.ts";
import type { NodeHooks, NodeParts, NodeProcess } from "./assembly.ts";
import type { Endpoint, RouterRequest } from "./endpoint.ts";
import { NodeClock } from "./node-clock.ts";
import { SimLogger } from "./sim-logger.ts";
import { openSimStorage } from "./sim-storage.ts";
import { clusterName, type World } from "./world.ts";

/**
 * The time allowed for a pending poll or timer to finish after a stop. A repeating timer is still detected as
 * a leak.
 */
export const stopGraceMs = 250;
/** A sync that started on a slow disk may take this long, even after the disk has healed. */
const lastSyncMs = 5_000;

/** The state of one process lifetime of a node. */
interface Boot {
  readonly clock: NodeClock;
  readonly wires: readonly Wire[];
  readonly engine: Engine;
  readonly machines: Map<GroupId, StateMachine>;
  readonly holders: LeaseHolder[];
  process: NodeProcess | undefined;
  /** The process has had the time to stop the replicas of its damaged store. */
  isWithdrawn?: true;
}

const withdrawalPollMs = 5;

export interface SimNodeOptions {
  readonly world: World;
  readonly name: string;
  readonly bootstrap: boolean;
  /** Runs under another node's name, on a copy of its disk. A copy has no checks of replica invariants. */
  readonly copy?: { readonly of: string; readonly disk: MemoryDisk };
  /** Called when the node exits by itself (R8) or its join request is rejected. */
  readonly onExit: (why: string) => void;
}

/** A simulated machine: a disk and, while it is running, the node's process. */
export class SimNode implements Endpoint {
  readonly name: string;
  readonly isStateless = false;
  /** The cluster version of the installed build, from the next start on. Undefined for the current build. */
  supports: number | undefined;
  readonly #options: SimNodeOptions;
  readonly #random: Random;
  #disk: MemoryDisk;
  #wipes = 0;
  /** If true, the node must refuse to start from this disk. */
  #isDamaged = false;
  #corruptTable: CorruptTable | undefined;
  #starts = 0;
  /** Belongs to the machine, so restarting the process does not reset it. */
  #wallOffsetMicros: number;
  #boot: Boot | undefined;
  #nodeId: NodeId | undefined;
  disturbances = 0;
  /** The callbacks of in-flight requests. Their connections break when the process exits. */
  readonly #callers = new Set<(response: undefined) => void>();
  /** The sync latency of a healthy disk. */
  readonly #syncDelayMs: () => number;

  constructor(options: SimNodeOptions) {
    this.#options = options;
    this.name = options.name;
    const { plan, random } = options.world;
    this.supports = plan.initialVersion;
    this.#random = random.fork(`node ${options.name}`);
    const syncs = this.#random.fork("syncs");
    const micros = plan.syncMsMax * 1000;
    const coldMs = plan.tiers?.coldNodes.includes(this.name) === true ? plan.tiers.coldSyncMs : 0;
    this.#syncDelayMs = () => coldMs + (micros === 0 ? 0 : syncs.below(micros + 1) / 1000);
    this.#disk = options.copy?.disk ?? this.#newDisk();
    const offsetMicros = 1000 * plan.wallOffsetMsMax;
    this.#wallOffsetMicros = this.#random.below(2 * offsetMicros + 1) - offsetMicros;
  }

  get host(): string {
    const { copy, world } = this.#options;
    const name = copy?.of ?? this.name;
    return world.plan.hosts?.[Number(name.slice(1)) - 1] ?? name;
  }

  get disk(): MemoryDisk {
    return this.#disk;
  }

  /** A unique name of the disk. It changes when the disk is wiped. */
  get diskName(): string {
    return this.#wipes === 0 ? this.name : `${this.name}/wiped${this.#wipes}`;
  }

  get clock(): NodeClock | undefined {
    return this.#boot?.clock;
  }

  get process(): NodeProcess | undefined {
    return this.#boot?.process;
  }

  /** The id from the most recent start, or undefined before the first. */
  get nodeId(): NodeId | undefined {
    return this.#nodeId;
  }

  get isUp(): boolean {
    return this.#boot !== undefined;
  }

  get alive(): boolean {
    return this.#boot?.process !== undefined;
  }

  get paused(): boolean {
    return this.#boot?.clock.paused ?? false;
  }

  request<T>(send: RouterRequest<T>, done: (response: T | undefined) => void): void {
    const boot = this.#boot;
    invariant(boot?.process !== undefined, "requests require a running node");
    this.#callers.add(done);
    const front = boot.process;
    // The request arrives on a socket, which a paused process does not read.
    boot.clock.soon(() => {
      send(front, (response) => {
        // A response sent while the process is being killed never arrives.
        if (this.#boot !== boot) return;
        this.#callers.delete(done);
        done(response);
      });
    });
  }

  // ---- lifecycle

  start(): void {
    if (this.#boot !== undefined) return;
    const { world, bootstrap, copy } = this.#options;
    this.#starts += 1;
    const { plan, network, trace, monitor, mutant } = world;
    const random = this.#random.fork(`start ${this.#starts}`);
    const site: MutantSite = { node: this.name, start: this.#starts, isCopy: copy !== undefined, random };
    const clock = new NodeClock(world.clock, random.fork("clock"), {
      driftPpm: random.below(2 * plan.driftPpmMax + 1) - plan.driftPpmMax,
      driftsFromMs: plan.driftsFromMs,
      wallOffsetMicros: this.#wallOffsetMicros,
      pollMicrosMax: plan.pollMicrosMax,
      busy: random.fork("busy").chance(plan.busyShare),
      onUncaughtDamage: () => this.#boot?.process?.withdraw(),
    });
    const storage = this.#openStorage(clock, random.fork("journal"), site);
    if (storage === undefined) return;
    if (this.#isDamaged)
      monitor.report(
        new Violation("damaged disk", `${this.name} started although synced data is missing (R7)`),
      );
    const nowMs = (): number => world.clock.nowMs();
    const newWire = (): Wire => {
      const wire = tracedWire(network.wire(this.name), this.name, trace, nowMs);
      return mutant?.wire?.(wire, site) ?? wire;
    };
    const wires = [newWire(), newWire()] as const;
    const probed = copy === undefined ? new EngineProbe(storage, this.diskName, monitor) : storage;
    const engine = mutant?.engine?.(probed, site) ?? probed;
    const boot: Boot = {
      clock,
      wires,
      engine: probed,
      machines: new Map(),
      holders: [],
      process: undefined,
    };
    this.#boot = boot;
    const nodeClock: Clock = mutant?.clock?.(clock, site) ?? clock;
    const parts: NodeParts = {
      name: copy?.of ?? this.name,
      cluster: clusterName,
      wire: wires[0],
      bulkWire: wires[1],
      clock: nodeClock,
      random,
      logger: new SimLogger({
        name: this.name,
        trace,
        nowMs,
        onBug: (violation) => monitor.report(violation),
      }),
      // A wiped machine must not bootstrap the cluster again, and an operator would not tell it to.
      ...(bootstrap && this.#wipes === 0 ? { bootstrap: bootstrapOf(plan) } : {}),
      supports: this.supports,
      host: this.host,
      isCold: plan.tiers?.coldNodes.includes(copy?.of ?? this.name) === true,
      engine: this.#corruptible(engine, boot, random.fork("corruption")),
      journalBytes: () => this.#disk.folder.bytes,
      timing: { ...plan.timing, ...mutant?.timing },
      limits: plan.limits,
      overrides: copy === undefined ? this.#hooks(boot, site, nodeClock) : noHooks,
      onFatal: (error) => this.#onExit(boot, error.message),
    };
    trace.note(nowMs(), `${this.name} starts${this.#starts > 1 ? ` again (${this.#starts})` : ""}`);
    if (this.hasRecordedDamage) this.#replaceStore(boot, parts);
    else this.#assemble(boot, parts);
  }

  #assemble(boot: Boot, parts: NodeParts): void {
    const { assembly, mutant, trace, clock } = this.#options.world;
    assembly.node(parts, (result) => {
      if (this.#boot !== boot) return;
      if (!result.ok) {
        this.#onExit(boot, result.rejection);
        return;
      }
      mutant?.node?.(result.process);
      boot.process = result.process;
      this.#nodeId = result.process.nodeId;
      trace.note(clock.nowMs(), `${this.name} runs as node ${result.process.nodeId}`);
    });
  }

  /** Returns undefined, and exits the process, if the disk is unwritable or known to be damaged. */
  #openStorage(clock: NodeClock, random: Random, site: MutantSite): Engine | undefined {
    const { world, onExit } = this.#options;
    const { mutant } = world;
    try {
      return openSimStorage(this.#disk, clock, random, world.plan.coldReads, ({ base, files }) => {
        const probed = new StallProbe(base, this.name, world.monitor, () => this.#boot !== undefined);
        return {
          base: mutant?.base?.(probed, site) ?? probed,
          files: mutant?.journalFiles?.(files, site) ?? files,
        };
      });
    } catch (error) {
      const isTruncated = StorageError.is(error, "truncated_recovery");
      if (!isTruncated && !StorageError.is(error, "open_failed")) throw error;
      if (isTruncated && !this.#isDamaged)
        throw new Violation("an intact disk is recovered", `${this.name}: ${error.message}`);
      world.trace.note(world.clock.nowMs(), `${this.name} fails to start: ${error.message}`);
      world.clock.after(0, () => onExit(error.message));
      return undefined;
    }
  }

  #onExit(boot: Boot, why: string): void {
    if (this.#boot !== boot) return;
    const { world, onExit } = this.#options;
    world.trace.note(world.clock.nowMs(), `${this.name} exits: ${why}`);
    // Deferred, so that the process is not killed from inside its own callback.
    world.clock.after(0, () => {
      if (this.#boot !== boot) return;
      this.kill({ keep: "all" });
      onExit(why);
    });
  }

  #hooks(boot: Boot, site: MutantSite, nodeClock: Clock): NodeHooks {
    const { monitor, mutant } = this.#options.world;
    const { diskName } = this;
    return {
      makeCore: (config, group) => {
        const Probed = probedCore(mutant?.core ?? Core);
        const core = new Probed(config, group, diskName, monitor);
        const holder = leaseHolder(core, group, nodeClock);
        boot.holders.push(holder);
        monitor.leases.opened(holder);
        return core;
      },
      wrapMachine: (machine, group) => {
        boot.machines.set(group, machine);
        const mutated = mutant?.machine?.(machine, group, site) ?? machine;
        const probed =
          machine instanceof ShardStateMachine
            ? new CommitProbe(new LedgerProbe(mutated, machine, monitor), machine, group, monitor)
            : mutated;
        const wallMicros = (): number => (boot.process ?? boot).clock.wallMicros();
        return new MachineProbe(probed, group, this.name, monitor, wallMicros);
      },
    };
  }

  /** Kills the process. `options.keep` selects which unsynced writes survive. */
  kill(options: CrashOptions): void {
    const boot = this.#boot;
    if (boot === undefined) return;
    this.#boot = undefined;
    this.disturbances += 1;
    for (const holder of boot.holders) this.#options.world.monitor.leases.closed(holder);
    boot.process?.kill();
    boot.clock.kill();
    for (const wire of boot.wires) void wire.close();
    // A pause ends with the process.
    this.#options.world.network.resume(this.name);
    this.#disk.crash(this.#random.fork(`crash ${this.disturbances}`), options);
    const callers = [...this.#callers];
    this.#callers.clear();
    for (const lost of callers) lost(undefined);
  }

  /** Pauses the process, like SIGSTOP. */
  pause(): void {
    const boot = this.#boot;
    if (boot === undefined) return;
    this.disturbances += 1;
    this.#options.world.network.pause(this.name);
    boot.clock.pause();
  }

  resume(): void {
    const boot = this.#boot;
    if (boot === undefined || !boot.clock.paused) return;
    this.disturbances += 1;
    boot.clock.resume();
    // Node runs timers before it polls sockets (R15), so queued packets are delivered after the held timers.
    this.#options.world.clock.after(0, () => this.#options.world.network.resume(this.name));
  }

  jumpWall(micros: number): void {
    this.#wallOffsetMicros += micros;
    this.#boot?.clock.jumpWall(micros);
  }

  wipe(): void {
    invariant(this.#boot === undefined, "only a stopped machine's disk can be wiped");
    const old = this.#disk;
    this.#wipes += 1;
    this.#isDamaged = false;
    this.#corruptTable = undefined;
    this.#disk = this.#newDisk();
    if (this.#options.world.mutant?.keepsIdentityWhenWiped === true) copyIdentity(old, this.#disk);
    this.healDisk();
  }

  /** Returns a copy of the disk and its count of synced writes, or undefined if the process is down. */
  image(): { readonly disk: MemoryDisk; readonly sequence: number } | undefined {
    if (this.#boot?.process === undefined) return undefined;
    const { engine } = this.#boot;
    const disk = new MemoryDisk();
    copyRows(
      engine,
      disk,
      families.map((family) => ({ family, start: none })),
    );
    disk.faults.syncDelayMs = this.#syncDelayMs;
    return { disk, sequence: readSequence(engine) };
  }

  /** @returns false if the disk has no record yet whose loss could be detected */
  damage(): boolean {
    invariant(this.#boot === undefined, "only a stopped machine's disk can be damaged");
    this.#isDamaged = damageJournal(this.#disk);
    return this.#isDamaged;
  }

  /** Stops the process gracefully. `done` receives the number of leaked callbacks, which must be 0. */
  stop(done: (left: number) => void): void {
    const boot = this.#boot;
    if (boot?.process === undefined) {
      this.kill({ keep: "all" });
      done(0);
      return;
    }
    boot.process.stop(() => {
      void boot.engine.close();
      // A callback that only waits for the next poll is not a leak.
      const { clock } = this.#options.world;
      const end = (): void => {
        const left = boot.clock.pending;
        this.kill({ keep: "all" });
        done(left);
      };
      clock.after(stopGraceMs, () => {
        if (boot.clock.pending === 0) end();
        else clock.after(lastSyncMs, end);
      });
    });
  }

  #newDisk(): MemoryDisk {
    const disk = new MemoryDisk(this.#options.world.plan.diskBytes);
    disk.faults.syncDelayMs = this.#syncDelayMs;
    return disk;
  }

  healDisk(): void {
    this.#disk.faults.syncDelayMs = this.#syncDelayMs;
    this.#disk.faults.failSyncs = false;
    this.#disk.faults.failWrites = false;
    this.#disk.faults.occupiedBytes = 0;
    this.#disk.faults.slowTables = undefined;
  }

  // ---- a damaged store

  get hasRecordedDamage(): boolean {
    return this.#corruptTable?.isRecorded === true;
  }

  /**
   * Flips a bit in a table file. Any read of a running node may find it.
   * @param coldShard - restricts the block to rows of this shard that only cursors read
   * @returns a function that makes the node find it, by default in a compaction
   */
  corruptTable(coldShard?: ShardDescriptor): (by?: "compaction" | "background read") => void {
    const { trace, clock, monitor } = this.#options.world;
    // A node without an identity has no tables yet.
    if (this.#nodeId === undefined) return () => {};
    trace.note(clock.nowMs(), `FAULT a table of ${this.name} is corrupt`);
    monitor.allowsVacancies = true;
    const table = { isRecorded: false, stopsWrites: false, coldShard };
    this.#corruptTable = table;
    return (by = "compaction") => {
      table.stopsWrites = by === "compaction";
      this.#onDamage();
    };
  }

  #corruptible(engine: Engine, boot: Boot, random: Random): Engine {
    const { monitor } = this.#options.world;
    return new CorruptibleEngine(engine, {
      table: () => (boot.process === undefined ? undefined : this.#corruptTable),
      random,
      onDamage: () => this.#onDamage(),
      onDataRead: () => {
        if (boot.isWithdrawn)
          monitor.report(new Violation("a damaged copy serves nothing", `${this.name} reads it (R104)`));
      },
    });
  }

  #onDamage(): void {
    const boot = this.#boot;
    if (this.#corruptTable?.isRecorded !== false) return;
    this.#corruptTable.isRecorded = true;
    this.disturbances += 1;
    if (boot === undefined) return;
    if (boot.process === undefined) return this.#onExit(boot, corruption);
    const { process, clock } = boot;
    process.noteDamage(corruption);
    const poll = (): void => {
      if (!process.isWithdrawn()) return void clock.after(withdrawalPollMs, poll);
      clock.after(1, () => {
        boot.isWithdrawn = true;
      });
    };
    poll();
  }

  #replaceStore(boot: Boot, parts: NodeParts): void {
    const identity = readIdentity(boot.engine);
    invariant(identity?.kind === "member", "only a member's table is corrupted");
    awaitRelease({ ...parts, identity, reason: corruption }, (release) => {
      if (!release.ok) return this.#onExit(boot, release.rejection);
      boot.clock.soon(() => {
        this.kill({ keep: "all" });
        this.wipe();
        writeOffline(this.#disk, release.fill);
        this.healDisk();
        this.start();
      });
    });
  }

  // ---- queries

  /** Whether this disk holds state of the group. Also works while the machine is down. */
  holds(group: GroupId): boolean {
    if (this.#boot === undefined && this.#isDamaged) return false;
    const engine = this.#boot?.engine ?? openOffline(this.#disk);
    const found = engine.get("meta", groupRow(metaTags.hostApplied, group)) !== undefined;
    if (this.#boot === undefined) void engine.close();
    return found;
  }

  /** Whether this node stores a key that has expired by the machine's clock. */
  get hasOverdueKeys(): boolean {
    if (this.#boot === undefined) return false;
    const { clock, engine } = this.#boot;
    const start = Uint8Array.of(metaTags.shardExpiry);
    const range = { family: "meta", start, end: Uint8Array.of(metaTags.shardExpiry + 1) } as const;
    const { rows } = engine.scan(range, { limit: Number.MAX_SAFE_INTEGER });
    const nowMs = clock.wallMicros() / 1_000;
    return rows.some((row, i) => i % 2 === 1 && readExpiryRow(rows[i - 1] ?? row, row).expiresMs <= nowMs);
  }

  /** The state machines of the shards that this node runs. */
  get shards(): readonly ShardStateMachine[] {
    const machines = [...(this.process?.host.groups() ?? [])].map((group) => this.#boot?.machines.get(group));
    return machines.filter((machine) => machine instanceof ShardStateMachine);
  }

  /** Describes a broken invariant of a shard's version log (R142). Call it only if `stateOf` has a state. */
  versionLogViolationOf(group: GroupId): string | undefined {
    const boot = this.#boot;
    const machine = boot?.machines.get(group);
    if (boot === undefined || !(machine instanceof ShardStateMachine)) return undefined;
    return machine.descriptor && versionLogViolation(boot.engine, machine.descriptor, machine.versions);
  }

  /** Hashes the group's state on this disk. Returns undefined while a snapshot is being installed (R4). */
  stateOf(group: GroupId): { readonly applied: number; readonly hash: string } | undefined {
    const boot = this.#boot;
    const view = boot?.process?.host.view(group);
    const machine = boot?.machines.get(group);
    if (boot === undefined || view === undefined || machine === undefined) return undefined;
    if (boot.engine.get("meta", groupRow(metaTags.hostInstalling, group)) !== undefined) return undefined;
    // Row boundaries in a shard's change history differ between replicas (R38).
    const ranges = machine.snapshotRanges().filter(({ family }) => family !== "history");
    return { applied: view.applied, hash: hashOfRows(boot.engine, ranges) };
  }
}

const noHooks: NodeHooks = { makeCore: (config) => new Core(config), wrapMachine: (machine) => machine };

function leaseHolder(core: Core, group: GroupId, clock: Clock): LeaseHolder {
  return {
    group,
    replica: core.id,
    get term() {
      return core.term;
    },
    get isLeader() {
      return core.role === "leader";
    },
    holdsLease: () => core.leaseHeld(clock.nowMs()),
  };
}

/** Opens the disk of a stopped machine for inspection, even if the disk is full or failing. */
function openOffline(disk: MemoryDisk): Engine {
  const { faults } = disk;
  const { failWrites, occupiedBytes } = faults;
  faults.failWrites = false;
  faults.occupiedBytes = 0;
  try {
    return openSimStorage(disk, new VirtualClock(), seededRandom(0));
  } finally {
    faults.failWrites = failWrites;
    faults.occupiedBytes = occupiedBytes;
  }
}

/** Copies the node's identity and its replica records, but not their logs or data. */
function copyIdentity(from: MemoryDisk, to: MemoryDisk): void {
  const source = openOffline(from);
  const rangeOf = (tag: number): Range => ({
    family: "meta",
    start: Uint8Array.of(tag),
    end: Uint8Array.of(tag + 1),
  });
  copyRows(source, to, [metaTags.node, metaTags.hostReplica].map(rangeOf));
  void source.close();
}

function copyRows(source: Engine, to: MemoryDisk, ranges: readonly Range[]): void {
  writeOffline(to, (batch) => {
    for (const range of ranges) {
      const { rows } = source.scan(range, { limit: Number.MAX_SAFE_INTEGER });
      for (let i = 0; i + 1 < rows.length; i += 2)
        batch.put(range.family, rows[i] ?? none, rows[i + 1] ?? none);
    }
  });
}

function writeOffline(disk: MemoryDisk, fill: (batch: Batch) => void): void {
  disk.faults.syncDelayMs = () => 0;
  const target = openOffline(disk);
  const batch = target.batch();
  fill(batch);
  target.write(batch, { sync: true }, () => {});
  void target.close();
}

const none = new Uint8Array(0);

function bootstrapOf(plan: MachinesPlan): BootstrapOptions {
  const { shards, replicas, partition, prefersRange, history, isClosed } = plan;
  return {
    shards,
    replicas,
    partition,
    ...(prefersRange === undefined ? {} : { prefersRange }),
    ...history,
    ...(isClosed === undefined ? {} : { isClosed }),
  };
}
