import { invariant } from "#runtime";
import type { Wire } from "#transport";
import { PacketGate } from "../faults/packet-gate.ts";
import { tracedWire } from "../probes/traced-wire.ts";
import type { RouterProcess } from "./assembly.ts";
import type { Endpoint, RouterRequest } from "./endpoint.ts";
import { NodeClock } from "./node-clock.ts";
import { SimLogger } from "./sim-logger.ts";
import { stopGraceMs } from "./sim-node.ts";
import { clusterName, type World } from "./world.ts";

/** The state of one process lifetime of a router. */
interface Boot {
  readonly clock: NodeClock;
  readonly wires: readonly Wire[];
  readonly gate: PacketGate;
  process: RouterProcess | undefined;
}

/** A simulated stateless router process. */
export class SimRouter implements Endpoint {
  readonly name: string;
  readonly #world: World;
  #starts = 0;
  #wallOffsetMicros = 0;
  #boot: Boot | undefined;
  readonly isStateless = true;
  /** The callbacks of in-flight requests. Their connections break when the process exits. */
  readonly #callers = new Set<(response: undefined) => void>();
  disturbances = 0;

  constructor(world: World, name: string) {
    this.#world = world;
    this.name = name;
  }

  get alive(): boolean {
    return this.#boot?.process !== undefined;
  }

  get paused(): boolean {
    return this.#boot?.clock.paused ?? false;
  }

  /** Controls the packets of the running process. */
  get gate(): PacketGate | undefined {
    return this.#boot?.gate;
  }

  get process(): RouterProcess | undefined {
    return this.#boot?.process;
  }

  request<T>(send: RouterRequest<T>, done: (response: T | undefined) => void): void {
    const boot = this.#boot;
    invariant(boot?.process !== undefined, "requests require a running router");
    const front = boot.process;
    this.#callers.add(done);
    const deliver = (): void =>
      send(front, (response) => {
        if (this.#boot !== boot) return;
        this.#callers.delete(done);
        done(response);
      });
    if (boot.clock.paused) boot.clock.soon(deliver);
    else deliver();
  }

  start(): void {
    if (this.#boot !== undefined) return;
    const { plan, network, trace, assembly, monitor, clock: worldClock } = this.#world;
    this.#starts += 1;
    const random = this.#world.random.fork(`router ${this.name} ${this.#starts}`);
    const clock = new NodeClock(worldClock, random.fork("clock"), {
      driftPpm: 0,
      wallOffsetMicros: this.#wallOffsetMicros,
      pollMicrosMax: plan.pollMicrosMax,
      busy: random.fork("busy").chance(plan.busyRouterShare ?? 0),
    });
    const nowMs = (): number => worldClock.nowMs();
    const gate = new PacketGate();
    const wires = [0, 1].map(() => gate.wrap(tracedWire(network.wire(this.name), this.name, trace, nowMs)));
    const [wire, bulkWire] = wires;
    invariant(wire !== undefined && bulkWire !== undefined, "both wires exist");
    const boot: Boot = { clock, wires, gate, process: undefined };
    this.#boot = boot;
    const logger = new SimLogger({
      name: this.name,
      trace,
      nowMs,
      onBug: (violation) => monitor.report(violation),
    });
    assembly.router(
      { name: this.name, cluster: clusterName, wire, bulkWire, clock, random, logger },
      (result) => {
        if (this.#boot !== boot) return;
        if (result.ok) boot.process = result.process;
        else this.kill();
      },
    );
  }

  jumpWall(micros: number): void {
    this.#wallOffsetMicros += micros;
    this.#boot?.clock.jumpWall(micros);
  }

  kill(): void {
    const boot = this.#boot;
    if (boot === undefined) return;
    this.#boot = undefined;
    this.disturbances += 1;
    boot.process?.kill();
    boot.clock.kill();
    for (const wire of boot.wires) void wire.close();
    this.#world.network.resume(this.name);
    const callers = [...this.#callers];
    this.#callers.clear();
    for (const lost of callers) lost(undefined);
  }

  /** Pauses the process, like SIGSTOP. */
  pause(): void {
    if (this.#boot === undefined) return;
    this.disturbances += 1;
    this.#world.network.pause(this.name);
    this.#boot.clock.pause();
  }

  resume(): void {
    if (this.#boot?.clock.paused !== true) return;
    this.disturbances += 1;
    this.#boot.clock.resume();
    this.#world.clock.after(0, () => this.#world.network.resume(this.name));
  }

  /** Stops the process gracefully. `done` receives the number of leaked callbacks. */
  stop(done: (left: number) => void): void {
    const boot = this.#boot;
    if (boot?.process === undefined) {
      this.kill();
      done(0);
      return;
    }
    boot.process.stop(() => {
      this.#world.clock.after(stopGraceMs, () => {
        const left = boot.clock.pending;
        this.kill();
        done(left);
      });
    });
  }
}
