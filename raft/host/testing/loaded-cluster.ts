import type { NodeId } from "#proto";
import type { Cancel } from "#runtime";
import type { SimLink } from "#transport/testing";
import { type HarnessOptions, type HostHarness, withLeaders } from "./harness.ts";
import { ProcessClock } from "./process-clock.ts";

const writeEveryMs = 100;

/**
 * Hosts that all vote in every group, under a continuous load, for the tests of slow nodes. Their monotonic
 * and wall clocks are hours apart. Node `i` leads group `i` at first, and all have finished starting.
 */
export class LoadedCluster {
  readonly h: HostHarness;
  readonly nodes: readonly NodeId[];
  /** The nodes that have reported slowness at any time. */
  readonly everSlow: Set<NodeId> = new Set();
  readonly #clocks: Map<NodeId, ProcessClock> = new Map();
  #latenciesMs: number[] = [];

  constructor(options: HarnessOptions = {}) {
    this.nodes = Array.from({ length: options.nodes ?? 3 }, (_, i) => i + 1);
    let boots = 0;
    const makeClock: HarnessOptions["makeClock"] = (node, world) => {
      const clock = new ProcessClock(world, ((7 * ++boots) % 11) * 3_600_000);
      this.#clocks.set(node, clock);
      return clock;
    };
    this.h = withLeaders({ ...options, groups: this.nodes.length, makeClock }, this.nodes);
    this.h.run(2_000);
    for (const node of this.nodes) this.h.host(this.h.leaderOf(node) ?? 0).transferLeader(node, node);
    this.h.until("each node leads", () => this.nodes.every((node) => this.h.leaderOf(node) === node));
    this.#write(0);
    this.h.run(10_000);
  }

  get slowNodes(): readonly NodeId[] {
    return [...this.h.hosts].filter(([, host]) => host.slowness !== undefined).map(([node]) => node);
  }

  leads(node: NodeId): boolean {
    return this.nodes.some((group) => this.h.leaderOf(group) === node);
  }

  /** Changes both directions of all links of a node. */
  setLinks(node: NodeId, link: Partial<SimLink>): void {
    for (const other of this.nodes) {
      this.h.network.setLink(`n${node}`, `n${other}`, link);
      this.h.network.setLink(`n${other}`, `n${node}`, link);
    }
  }

  delay(node: NodeId, eachWayMs: number): void {
    this.setLinks(node, { delayMsMin: eachWayMs, delayMsMax: eachWayMs });
  }

  pause(node: NodeId, forMs: number): void {
    const clock = this.#clocks.get(node);
    clock?.pause();
    this.h.network.pause(`n${node}`);
    this.h.clock.after(forMs, () => {
      clock?.resume();
      this.h.network.resume(`n${node}`);
    });
  }

  /** Pauses a node now, and again after each `everyMs`. */
  pauseRepeatedly(node: NodeId, forMs: number, everyMs: number): Cancel {
    let cancel: Cancel;
    const next = (): void => {
      this.pause(node, forMs);
      cancel = this.h.clock.after(everyMs, next);
    };
    next();
    return () => cancel();
  }

  /** Runs for `ms`, and returns the median latency of the writes that group 1 applied meanwhile. */
  medianWriteMs(ms: number): number | undefined {
    this.#latenciesMs = [];
    this.h.run(ms);
    return this.#latenciesMs.toSorted((a, b) => a - b)[this.#latenciesMs.length >> 1];
  }

  #write(count: number): void {
    const { h } = this;
    const group = 1 + (count % this.nodes.length);
    const startMs = h.clock.nowMs();
    h.hosts.get(h.leaderOf(group) ?? 0)?.propose(group, Buffer.from("load"), ({ kind }) => {
      if (kind === "applied" && group === 1) this.#latenciesMs.push(h.clock.nowMs() - startMs);
    });
    for (const node of this.slowNodes) this.everSlow.add(node);
    h.clock.after(writeEveryMs, () => this.#write(count + 1));
  }
}
