/**
 * Simulates the first start of a cluster with `--bootstrap-expect`, under crashes, partitions and lost disks
 * (R64). @module
 */
import type { AssembleOptions } from "#node";
import type { Partition } from "#proto";
import { type Random, seededRandom, VirtualClock } from "#runtime";
import { calmLink, SimNetwork } from "#transport/testing";
import { unexpectedException, Violation } from "../checker/violation.ts";
import { pickPartition } from "../plan.ts";
import { OneCluster } from "./checker.ts";
import { Machine } from "./machine.ts";

/** Nodes start within the first part of this time, and faults occur throughout. */
const faultsMs = 12_000;
const startsMs = 3_000;
/** The time that the cluster has to form after the faults. */
const formMs = 60_000;
/** How long a run that need not form a cluster is observed after the faults. */
const observeMs = 8_000;

export interface FoundingResult {
  readonly violation: Violation | undefined;
  /** The run lost so few disks that the cluster had to form. */
  readonly mustForm: boolean;
  /** The plan, and the faults with their virtual times. */
  readonly events: readonly string[];
}

export interface FoundingOptions {
  /** Applies a mutant to each process. */
  readonly adjust?: (options: AssembleOptions) => AssembleOptions;
  /**
   * Replaces the random faults by the one that exposes the mutants. Of five nodes that expect three, the
   * first founder is isolated as it writes its decision, and the others lose power.
   */
  readonly isolatesFounder?: boolean;
}

export const noCluster = "R64: no cluster formed";

/** The kind of the default keyspace that the nodes of a seed agree on. */
export function foundingPartition(seed: number): Partition {
  return pickPartition(seededRandom(`founding partition ${seed}`));
}

export function runFounding(seed: number, options: FoundingOptions = {}): FoundingResult {
  const run = new FoundingRun(seed, options);
  try {
    return run.run();
  } catch (error) {
    return { violation: unexpectedException(error), mustForm: false, events: run.events };
  }
}

class FoundingRun {
  readonly #clock = new VirtualClock();
  readonly #random: Random;
  readonly #network: SimNetwork;
  readonly #machines: readonly Machine[];
  readonly #expect: number;
  readonly events: string[] = [];
  /** Additional nodes and lost disks together stay below N, as R64 assumes. */
  readonly #lossesMax: number;
  readonly #losers = new Set<Machine>();
  readonly #isolatesFounder: boolean;
  #hasFounder = false;
  #losses = 0;
  #isCalm = false;
  #violation: Violation | undefined;

  constructor(seed: number, { adjust = (options) => options, isolatesFounder = false }: FoundingOptions) {
    this.#isolatesFounder = isolatesFounder;
    const [clock, random] = [this.#clock, seededRandom(`founding ${seed}`)];
    this.#random = random;
    this.#network = new SimNetwork({ clock, random: random.fork("network") });
    const expect = isolatesFounder ? 3 : ([2, 3, 3, 3, 3, 4, 5][random.below(7)] ?? 3);
    const additional = isolatesFounder || this.#chance(0.4) ? expect - 1 : random.below(2);
    this.#expect = expect;
    this.#lossesMax = expect - 1 - additional;
    // A node that is restricted to an ID cannot replace itself.
    const hasIds = !isolatesFounder && this.#lossesMax === 0 && this.#chance(0.3);
    const world = {
      clock,
      random: random.fork("machines"),
      network: this.#network,
      checker: new OneCluster(),
      adjust,
      onStep: (machine: Machine, step: string) => this.#onStep(machine, step),
      onViolation: (violation: Violation) => {
        this.#violation ??= violation;
      },
    };
    const founding = {
      expect,
      shards: 1,
      replicas: expect + additional >= 3 ? 3 : 1,
      partition: foundingPartition(seed),
    } as const;
    this.#machines = Array.from(
      { length: expect + additional },
      (_, at) => new Machine(`n${at + 1}`, { founding, ...(hasIds ? { nodeId: at + 1 } : {}) }, world),
    );
    this.events.push(`expect ${expect}, ${this.#machines.length} nodes${hasIds ? " with fixed ids" : ""}`);
  }

  run(): FoundingResult {
    const [clock, random, network] = [this.#clock, this.#random, this.#network];
    for (const machine of this.#machines) clock.after(random.below(startsMs), () => machine.start());
    if (!this.#isolatesFounder) this.#scheduleFaults();
    this.#runUntil(faultsMs, () => false);

    this.#isCalm = true;
    network.setDefaultLink(calmLink);
    network.heal();
    for (const machine of this.#machines) machine.start();
    // Placement starts with three voters from N = 3 on, and then survives the loss of one disk.
    const mustForm = this.#losses <= (this.#expect >= 3 ? 1 : 0);
    if (!this.#runUntil(mustForm ? formMs : observeMs, () => this.#isFormed()) && mustForm) {
      const states = this.#machines.map(
        ({ name, node, why }) => `${name}: ${node?.notReadyReasons() ?? why}`,
      );
      this.#violation ??= new Violation("liveness", `${noCluster}: ${states.join("; ")}`);
    }
    for (const machine of this.#machines) machine.crash();
    return { violation: this.#violation, mustForm, events: this.events };
  }

  #scheduleFaults(): void {
    const [clock, random, network] = [this.#clock, this.#random, this.#network];
    if (this.#chance(0.5))
      network.setDefaultLink({
        loss: 0.1,
        duplicate: 0.1,
        reorder: 0.1,
        delayMsMax: 150,
        duplicateLateMs: 3_000,
      });
    if (this.#chance(0.5)) this.#partition();
    for (let count = random.below(7); count > 0; count--)
      clock.after(random.below(faultsMs), () => this.#inject(this.#anyMachine()));
  }

  #runUntil(limitMs: number, holds: () => boolean): boolean {
    for (let ms = 0; ms < limitMs && this.#violation === undefined; ms += 500) {
      this.#clock.advance(500);
      if (holds()) return true;
    }
    return false;
  }

  /** Also shortens the time for which a node with a new disk waits to replace its predecessor. */
  #isFormed(): boolean {
    const leader = this.#machines.find(({ node }) => node?.placement.leads === true)?.node;
    const changes = { suspect_after_ms: 2_000, down_after_ms: 3_000 };
    if (this.#losses > 0 && leader !== undefined && leader.settings.down_after_ms !== changes.down_after_ms)
      leader.router.admin({ operation: "config.set", parameters: { changes } }, 500, () => {});
    return this.#machines.every(({ node }) => node?.isSettled === true);
  }

  /** Aims faults just before and after the protocol's syncs, which random times would rarely hit. */
  #onStep(machine: Machine, step: string): void {
    if (this.#isolatesFounder) return step === "decision" ? this.#isolateFounder(machine) : undefined;
    if (this.#isCalm || !this.#chance(step === "pledge" ? 0.15 : 0.5)) return;
    this.#clock.after(this.#random.below(30), () => {
      if (this.#isCalm) return;
      this.#note(`${machine.name} wrote a ${step}`);
      if (this.#chance(0.5)) return this.#inject(machine);
      this.#partition([machine]);
      for (const other of this.#machines) if (other !== machine && this.#chance(0.5)) this.#crash(other);
    });
  }

  #isolateFounder(founder: Machine): void {
    if (this.#hasFounder) return;
    this.#hasFounder = true;
    const others = this.#machines.filter((machine) => machine !== founder);
    this.#note(`${founder.name} writes its decision, and is isolated`);
    this.#network.isolate(founder.name);
    for (const other of others) this.#clock.after(0, () => this.#crash(other));
  }

  #inject(machine: Machine): void {
    if (this.#isCalm) return;
    const mayLose = this.#losers.has(machine) || this.#losers.size < this.#lossesMax;
    if (mayLose && this.#chance(0.4)) {
      this.#losers.add(machine);
      this.#losses += 1;
      this.#note(`${machine.name} loses its disk`);
      machine.loseDisk();
      this.#crash(machine);
    } else if (this.#chance(0.5)) this.#crash(machine);
    else this.#partition();
  }

  #crash(machine: Machine): void {
    this.#note(`${machine.name} crashes`);
    machine.crash();
    this.#clock.after(10 + this.#random.below(2_000), () => machine.start());
  }

  /** Replaces the current partition. An empty side heals it. */
  #partition(side: readonly Machine[] = this.#machines.filter(() => this.#chance(0.5))): void {
    const names = side.map(({ name }) => name);
    const rest = this.#machines.flatMap((machine) => (side.includes(machine) ? [] : machine.name));
    const bothWays = this.#chance(0.8);
    this.#note(`[${names}] cannot ${bothWays ? "exchange messages with" : "send to"} [${rest}]`);
    this.#network.heal();
    this.#network.partition(names, rest, bothWays);
  }

  #anyMachine(): Machine {
    return this.#machines[this.#random.below(this.#machines.length)] as Machine;
  }

  #chance(probability: number): boolean {
    return this.#random.below(1_000) < probability * 1_000;
  }

  #note(event: string): void {
    this.events.push(`${Math.round(this.#clock.nowMs())} ms: ${event}`);
  }
}
