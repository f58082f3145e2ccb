import { type AssembledNode, type AssembleOptions, assembleNode, type Identity, readIdentity } from "#node";
import { type Cancel, type Random, silentLogger, type VirtualClock } from "#runtime";
import { MemoryDisk, openMemory } from "#storage/testing";
import type { SimNetwork } from "#transport/testing";
import { unexpectedException, Violation } from "../checker/violation.ts";
import type { OneCluster } from "./checker.ts";

export interface FoundingWorld {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: SimNetwork;
  readonly checker: OneCluster;
  /** Applies a mutant. */
  readonly adjust: (options: AssembleOptions) => AssembleOptions;
  /** Called when a node starts to write a pledge, or its identity as a founder. */
  readonly onStep: (machine: Machine, step: "pledge" | "decision") => void;
  readonly onViolation: (violation: Violation) => void;
}

/** A host that runs a complete node with the same flags at every start. */
export class Machine {
  readonly name: string;
  node: AssembledNode | undefined;
  /** What the node last waited for. */
  why = "";
  readonly #world: FoundingWorld;
  readonly #flags: Pick<AssembleOptions, "founding" | "nodeId">;
  #disk = new MemoryDisk();
  #disks = 1;
  #starts = 0;
  #kill: Cancel | undefined;

  constructor(name: string, flags: Pick<AssembleOptions, "founding" | "nodeId">, world: FoundingWorld) {
    this.name = name;
    this.#flags = flags;
    this.#world = world;
  }

  get #directory(): string {
    return `disk ${this.#disks} of ${this.name}`;
  }

  /** Does nothing if the node is running. */
  start(): void {
    if (this.#kill !== undefined) return;
    const { clock, network, checker, adjust, onViolation } = this.#world;
    const { name } = this;
    const random = this.#world.random.fork(`${name}/${++this.#starts}`);
    const wire = network.wire(name);
    const options = adjust({
      name,
      cluster: "sim",
      http: `${name}:7401`,
      labels: {},
      pid: 1,
      version: "0.0.0",
      ...this.#flags,
      engine: this.#openEngine(random),
      wire,
      clock,
      random,
      logger: silentLogger,
      onWaiting: (why) => {
        this.why = why;
      },
      onFatal: (error) => onViolation(unexpectedException(error, `${name} stopped: `)),
    });
    const cancel = assembleNode(options, (result) => {
      if (!result.ok)
        return onViolation(new Violation("liveness", `${name} did not start: ${result.rejection}`));
      this.node = result.node;
      const { clusterId, nodeId } = result.node;
      const violation = checker.onMember({ directory: this.#directory, clusterId, nodeId });
      if (violation !== undefined) onViolation(new Violation("one cluster", violation));
    });
    this.#kill = () => {
      cancel();
      this.node?.kill();
      void wire.close();
    };
  }

  /** A power failure, which may lose writes that are not synced. */
  crash(): void {
    if (this.#kill === undefined) return;
    this.#kill();
    this.#kill = undefined;
    this.node = undefined;
    this.#disk.crash(this.#world.random);
  }

  loseDisk(): void {
    this.crash();
    this.#world.checker.onLost(this.#directory);
    this.#disk = new MemoryDisk();
    this.#disks += 1;
  }

  #openEngine(random: Random): AssembleOptions["engine"] {
    const { clock, onStep } = this.#world;
    const engine = openMemory(this.#disk, { clock });
    this.#disk.faults.syncDelayMs = () => 1 + random.below(20);
    const write = engine.write.bind(engine);
    let known = stepOf(readIdentity(engine));
    engine.write = (...request) => {
      write(...request);
      if (known === "decision") return;
      const step = stepOf(readIdentity(engine));
      if (step !== undefined) onStep(this, step);
      known = step;
    };
    return engine;
  }
}

function stepOf(identity: Identity | undefined): "pledge" | "decision" | undefined {
  if (identity?.kind === "member") return "decision";
  return identity?.pledge === undefined ? undefined : "pledge";
}
