import { readSequence } from "#node";
import { type GroupId, groupRow, metaTags, type NodeId } from "#proto";
import { Core } from "#raft/core";
import type { StateMachine } from "#raft/host";
import { type Clock, invariant, type Random, seededRandom, VirtualClock } from "#runtime";
import { readExpiryRow } from "#shard";
import { type Engine, families, type Range, StorageError } from "#storage";
import { type CrashOptions, MemoryDisk } from "#storage/testing";
import type { Wire } from "#transport";
import type { LeaseHolder } from "../checker/invariants/leader-lease.ts";
import { Violation } from "../checker/violation.ts";
import { damageJournal } from "../faults/journal-damage.ts";
import type { MutantSite } from "../mutants/mutant.ts";
import { probedCore } from "../probes/core-probe.ts";
import { EngineProbe } from "../probes/engine-probe.ts";
import { hashOfRows, MachineProbe } from "../probes/machine-probe.ts";
import { tracedWire } from "../probes/traced-wire.ts";
import type { NodeHooks, NodeParts, NodeProcess } from "./assembly.ts";
import type { Endpoint, RouterRequest } from "./endpoint.ts";
import { NodeClock } from "./node-clock.ts";
import { SimLogger } from "./sim-logger.ts";
import { openSimStorage } from "./sim-storage.ts";
import { clusterName, type World } from "./world.ts";

/** What stopped parts may still take to notice: a poll, a wait under way. What repeats itself is seen all the same. */
export const stopGraceMs = 250;
/** A sync that a slow disk began may take this long, though the disk is well again. */
const lastSyncMs = 5_000;

/** One start of a node: everything that dies with its process. */
interface Boot {
  readonly clock: NodeClock;
  readonly wires: readonly Wire[];
  readonly engine: Engine;
  readonly machines: Map<GroupId, StateMachine>;
  readonly holders: LeaseHolder[];
  process: NodeProcess | undefined;
}

export interface SimNodeOptions {
  readonly world: World;
  readonly name: string;
  readonly bootstrap: boolean;
  /** Runs under the name of another node, on a copy of its disk. The checks of replicas do not apply to it. */
  readonly copy?: { readonly of: string; readonly disk: MemoryDisk };
  /** It stopped itself (R8), or was refused at joining. */
  readonly onExit: (why: string) => void;
}

/** A machine with a disk, and the node's process on it while it runs. */
export class SimNode implements Endpoint {
  readonly name: string;
  readonly #options: SimNodeOptions;
  readonly #random: Random;
  #disk: MemoryDisk;
  #wipes = 0;
  /** Nobody may start from this disk any more. */
  #isDamaged = false;
  #starts = 0;
  /** Of the machine, so that a restart of the process does not set it right. */
  #wallOffsetMicros: number;
  #boot: Boot | undefined;
  #nodeId: NodeId | undefined;
  disturbances = 0;
  /** Those with a call under way; their connection breaks with the process. */
  readonly #callers = new Set<(answer: undefined) => void>();
  /** On the disk of a healthy machine. */
  readonly #syncDelayMs: () => number;

  constructor(options: SimNodeOptions) {
    this.#options = options;
    this.name = options.name;
    const { plan, random } = options.world;
    this.#random = random.fork(`node ${options.name}`);
    const syncs = this.#random.fork("syncs");
    const micros = plan.syncMsMax * 1000;
    this.#syncDelayMs = () => (micros === 0 ? 0 : syncs.below(micros + 1) / 1000);
    this.#disk = options.copy?.disk ?? this.#newDisk();
    const offsetMicros = 1000 * plan.wallOffsetMsMax;
    this.#wallOffsetMicros = this.#random.below(2 * offsetMicros + 1) - offsetMicros;
  }

  get disk(): MemoryDisk {
    return this.#disk;
  }

  /** Names this disk for ever: after a wipe it is another. */
  get diskName(): string {
    return this.#wipes === 0 ? this.name : `${this.name}/wiped${this.#wipes}`;
  }

  get clock(): NodeClock | undefined {
    return this.#boot?.clock;
  }

  get process(): NodeProcess | undefined {
    return this.#boot?.process;
  }

  /** As of its last start; undefined before the first. */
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

  request<T>(send: RouterRequest<T>, done: (answer: T | undefined) => void): void {
    const boot = this.#boot;
    invariant(boot?.process !== undefined, "calls go to nodes that are up");
    this.#callers.add(done);
    const { router } = boot.process;
    // The call comes over a socket, which nobody reads while the process sleeps.
    boot.clock.soon(() => {
      send(router, (answer) => {
        // What a process says while it is being killed, nobody hears.
        if (this.#boot !== boot) return;
        this.#callers.delete(done);
        done(answer);
      });
    });
  }

  // ---- life

  start(): void {
    if (this.#boot !== undefined) return;
    const { world, bootstrap, copy } = this.#options;
    this.#starts += 1;
    const { plan, network, trace, assembly, monitor, mutant } = world;
    const random = this.#random.fork(`start ${this.#starts}`);
    const site: MutantSite = { node: this.name, start: this.#starts, isCopy: copy !== undefined, random };
    const clock = new NodeClock(world.clock, random.fork("clock"), {
      driftPpm: random.below(2 * plan.driftPpmMax + 1) - plan.driftPpmMax,
      wallOffsetMicros: this.#wallOffsetMicros,
      pollMicrosMax: plan.pollMicrosMax,
      busy: random.fork("busy").chance(plan.busyShare),
    });
    const storage = this.#openStorage(clock, random.fork("journal"), site);
    if (storage === undefined) return;
    if (this.#isDamaged)
      monitor.report(new Violation("damaged disk", `${this.name} starts without what it had synced (R7)`));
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
      // A machine without its disk must not found the cluster anew, and nobody who knows it asks it to.
      ...(bootstrap && this.#wipes === 0
        ? { bootstrap: { shards: plan.shards, replicas: plan.replicas, partition: plan.partition } }
        : {}),
      engine,
      timing: { ...plan.timing, ...mutant?.timing },
      limits: plan.limits,
      seams: copy === undefined ? this.#hooks(boot, site, nodeClock) : noHooks,
      onFatal: (error) => this.#onExit(boot, error.message),
    };
    trace.note(nowMs(), `${this.name} starts${this.#starts > 1 ? ` again (${this.#starts})` : ""}`);
    assembly.node(parts, (result) => {
      if (this.#boot !== boot) return;
      if (!result.ok) {
        this.#onExit(boot, result.refusal);
        return;
      }
      mutant?.node?.(result.process);
      boot.process = result.process;
      this.#nodeId = result.process.nodeId;
      trace.note(nowMs(), `${this.name} runs as node ${result.process.nodeId}`);
    });
  }

  /** Undefined where the disk takes nothing, or is known to be damaged: the process ends at once. */
  #openStorage(clock: NodeClock, random: Random, site: MutantSite): Engine | undefined {
    const { world, onExit } = this.#options;
    const { mutant } = world;
    try {
      return openSimStorage(this.#disk, clock, random, ({ base, files }) => ({
        base: mutant?.base?.(base, site) ?? base,
        files: mutant?.journalFiles?.(files, site) ?? files,
      }));
    } catch (error) {
      const isExpected =
        StorageError.is(error, "open_failed") ||
        (this.#isDamaged && StorageError.is(error, "truncated_recovery"));
      if (!isExpected) throw error;
      world.trace.note(world.clock.nowMs(), `${this.name} does not start: ${error.message}`);
      world.clock.after(0, () => onExit(error.message));
      return undefined;
    }
  }

  #onExit(boot: Boot, why: string): void {
    if (this.#boot !== boot) return;
    const { world, onExit } = this.#options;
    world.trace.note(world.clock.nowMs(), `${this.name} ends: ${why}`);
    // Not from within its own call.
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
        const Base = mutant?.core?.(Core, group, site) ?? Core;
        const Probed = probedCore(Base, group, diskName, monitor);
        const core = new Probed(config);
        const holder = leaseHolder(core, group, nodeClock);
        boot.holders.push(holder);
        monitor.leases.opened(holder);
        return core;
      },
      wrapMachine: (machine, group) => {
        boot.machines.set(group, machine);
        const mutated = mutant?.machine?.(machine, group, site) ?? machine;
        return new MachineProbe(mutated, group, this.name, monitor, () => boot.clock.wallMicros());
      },
    };
  }

  /** The process is gone; `keep` says what of the unsynced the disk still has. */
  kill(options: CrashOptions): void {
    const boot = this.#boot;
    if (boot === undefined) return;
    this.#boot = undefined;
    this.disturbances += 1;
    for (const holder of boot.holders) this.#options.world.monitor.leases.closed(holder);
    boot.process?.kill();
    boot.clock.kill();
    for (const wire of boot.wires) void wire.close();
    // The pause was the process's, not the machine's.
    this.#options.world.network.resume(this.name);
    this.#disk.crash(this.#random.fork(`crash ${this.disturbances}`), options);
    const callers = [...this.#callers];
    this.#callers.clear();
    for (const lost of callers) lost(undefined);
  }

  /** Like SIGSTOP. */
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
    // Timers come before sockets in Node's loop (R15); what waited in the socket is read right after.
    this.#options.world.clock.after(0, () => this.#options.world.network.resume(this.name));
  }

  jumpWall(micros: number): void {
    this.#wallOffsetMicros += micros;
    this.#boot?.clock.jumpWall(micros);
  }

  wipe(): void {
    invariant(this.#boot === undefined, "only a dead machine's disk is taken");
    const old = this.#disk;
    this.#wipes += 1;
    this.#isDamaged = false;
    this.#disk = this.#newDisk();
    if (this.#options.world.mutant?.keepsIdentityWhenWiped === true) copyIdentity(old, this.#disk);
    this.healDisk();
  }

  /** A copy of the disk as it is now, with its number of synced writes; undefined while the process does not run. */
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

  /** @returns false where the disk has nothing yet whose loss would show */
  damage(): boolean {
    invariant(this.#boot === undefined, "only a dead machine's disk is damaged");
    this.#isDamaged = damageJournal(this.#disk);
    return this.#isDamaged;
  }

  /** Ends the process in order. `done` hears how many callbacks it left behind: none, or it leaks. */
  stop(done: (left: number) => void): void {
    const boot = this.#boot;
    if (boot?.process === undefined) {
      this.kill({ keep: "all" });
      done(0);
      return;
    }
    boot.process.stop(() => {
      void boot.engine.close();
      // What waits for the next poll only is no leak.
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
    const disk = new MemoryDisk();
    disk.faults.syncDelayMs = this.#syncDelayMs;
    return disk;
  }

  healDisk(): void {
    this.#disk.faults.syncDelayMs = this.#syncDelayMs;
    this.#disk.faults.failSyncs = false;
    this.#disk.faults.failWrites = false;
    this.#disk.faults.occupiedBytes = 0;
  }

  // ---- views

  /** Whether there is a state of the group on this disk, of a machine that is down too. */
  holds(group: GroupId): boolean {
    if (this.#boot === undefined && this.#isDamaged) return false;
    const engine = this.#boot?.engine ?? openOffline(this.#disk);
    const found = engine.get("meta", groupRow(metaTags.hostApplied, group)) !== undefined;
    if (this.#boot === undefined) void engine.close();
    return found;
  }

  /** Whether a key stands here whose TTL is over by this machine's clock. */
  get hasOverdueKeys(): boolean {
    if (this.#boot === undefined) return false;
    const { clock, engine } = this.#boot;
    const start = Uint8Array.of(metaTags.shardExpiry);
    const range = { family: "meta", start, end: Uint8Array.of(metaTags.shardExpiry + 1) } as const;
    const { rows } = engine.scan(range, { limit: Number.MAX_SAFE_INTEGER });
    const nowMs = clock.wallMicros() / 1_000;
    return rows.some((row, i) => i % 2 === 1 && readExpiryRow(rows[i - 1] ?? row, row).expiresMs <= nowMs);
  }

  /** The state of a group as it stands on this disk; undefined while a snapshot is being installed (R4). */
  stateOf(group: GroupId): { readonly applied: number; readonly hash: string } | undefined {
    const boot = this.#boot;
    const view = boot?.process?.host.view(group);
    const machine = boot?.machines.get(group);
    if (boot === undefined || view === undefined || machine === undefined) return undefined;
    if (boot.engine.get("meta", groupRow(metaTags.hostInstalling, group)) !== undefined) return undefined;
    // Where one row of a shard's history ends and the next begins differs from replica to replica (R38).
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

/** For a look at the disk of a machine that is down, be it full or failing. */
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

/** Who the node is and which replicas it has, without their logs and data. */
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
  to.faults.syncDelayMs = () => 0;
  const target = openOffline(to);
  const batch = target.batch();
  for (const range of ranges) {
    const { rows } = source.scan(range, { limit: Number.MAX_SAFE_INTEGER });
    for (let i = 0; i + 1 < rows.length; i += 2)
      batch.put(range.family, rows[i] ?? none, rows[i + 1] ?? none);
  }
  target.write(batch, { sync: true }, () => {});
  void target.close();
}

const none = new Uint8Array(0);
