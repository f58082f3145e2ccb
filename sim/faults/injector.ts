import type { Random } from "#runtime";
import type { SimNode } from "../cluster/sim-node.ts";
import type { SimRouter } from "../cluster/sim-router.ts";
import type { World } from "../cluster/world.ts";
import type { DirectoryCopies } from "./directory-copies.ts";
import type { Links } from "./links.ts";
import { injectRouterFault } from "./router-faults.ts";
import type { AdminAction, CopyFault, Fault, Target } from "./schedule.ts";
import type { RouterFault, Upgrade } from "./store-faults.ts";

/** The parts of the cluster that faults act on. */
export interface FaultContext {
  readonly world: World;
  readonly links: Links;
  readonly copies: DirectoryCopies;
  readonly nodes: () => readonly SimNode[];
  readonly routers: readonly SimRouter[];
  /** Returns the leader of the group at this position, where 0 is placement. */
  readonly leaderOf: (shard: number) => SimNode | undefined;
  /** Whether every shard keeps a quorum of initialized replicas without this node's disk. */
  readonly canLose: (node: SimNode) => boolean;
  /** Replaces a permanently lost machine with a new, empty one. */
  readonly replace: (gone: SimNode) => void;
  readonly transferLeader: (shard: number, to: SimNode) => void;
  /** @returns a function that undoes the action, or undefined if the request could not be sent */
  readonly reshape: (reshape: AdminAction) => (() => void) | undefined;
}

/** Injects the faults of a plan, counts them, and heals them at the end. */
export class FaultInjector {
  readonly counts: Record<string, number> = {};
  readonly #context: FaultContext;
  readonly #random: Random;
  /** One function per active fault, which ends that fault. */
  readonly #active = new Set<() => void>();
  #healed = false;

  constructor(context: FaultContext) {
    this.#context = context;
    this.#random = context.world.random.fork("faults");
  }

  /** Schedules the faults, relative to the current time. */
  schedule(faults: readonly Fault[]): void {
    for (const fault of faults) this.#context.world.clock.after(fault.atMs, () => this.#inject(fault));
  }

  count(kind: string, times = 1): void {
    if (times > 0) this.counts[kind] = (this.counts[kind] ?? 0) + times;
  }

  #inject(fault: Fault): void {
    if (this.#healed) return;
    const end = this.#start(fault);
    if (end === undefined) return;
    this.count(fault.kind);
    const once = (): void => {
      if (this.#active.delete(once)) end();
    };
    this.#active.add(once);
    this.#context.world.clock.after(fault.forMs, once);
  }

  /** Ends all active faults, restarts the machines that they killed, and injects no more. */
  heal(): void {
    this.#healed = true;
    for (const end of [...this.#active]) end();
    this.#active.clear();
    for (const node of this.#context.nodes()) {
      node.healDisk();
      if (node.paused) node.resume();
    }
  }

  #note(text: string): void {
    this.#context.world.trace.note(this.#context.world.clock.nowMs(), `FAULT ${text}`);
  }

  #target(target: Target): SimNode | undefined {
    if ("node" in target) return this.#context.nodes()[target.node];
    return this.#context.leaderOf(target.leaderOf);
  }

  /** @returns a function that ends the fault, or undefined if it could not be injected */
  #start(fault: Fault): (() => void) | undefined {
    switch (fault.kind) {
      case "partition":
        return this.#partition(fault);
      case "natsRestart":
        this.#note(`the NATS server stops for ${fault.forMs} ms`);
        this.#context.world.network.stopServer();
        return () => this.#context.world.network.startServer();
      case "transferLeader": {
        const to = this.#context.nodes()[fault.to];
        if (to === undefined) return undefined;
        this.#note(`transfer leadership of shard ${fault.shard} to ${to.name}`);
        this.#context.transferLeader(fault.shard, to);
        return () => {};
      }
      case "split":
      case "move":
      case "drain":
      case "decommission":
      case "rebalance":
      case "merge":
      case "deleteKeyspace":
        return this.#context.reshape(fault);
      case "routerCrash":
      case "routerDelay":
      case "routerPause": {
        const router = this.#context.routers[fault.router];
        return router === undefined ? undefined : injectRouterFault(this.#context.world, router, fault);
      }
      case "upgrade":
        return this.#upgrade(this.#context.nodes()[fault.node]);
      case "wipe":
        return this.#wipe(fault);
      case "duplicateProcess":
      case "diskRolledBack":
        this.#copy(fault);
        // `DirectoryCopies` counts and ends this fault once the copy has started.
        return undefined;
      case "powerLoss":
        return fault.all ? this.#blackout(fault.keep) : this.#kill(this.#target(fault.target), fault.keep);
      default:
        return this.#startOnNode(fault);
    }
  }

  #startOnNode(
    fault: Exclude<
      Fault,
      | AdminAction
      | CopyFault
      | RouterFault
      | Upgrade
      | { kind: "partition" | "natsRestart" | "transferLeader" | "wipe" | "powerLoss" }
    >,
  ): (() => void) | undefined {
    const node = this.#target(fault.kind === "slowLink" ? fault.from : fault.target);
    if (node === undefined) return undefined;
    switch (fault.kind) {
      case "isolate":
        return this.#isolate(node);
      case "slowLink": {
        const to = this.#context.nodes()[fault.to]?.name;
        this.#note(`slow link from ${node.name} to ${to}`);
        return this.#context.links.add({
          applies: (from, other) => from === node.name && other === to,
          link: { delayMsMax: fault.delayMsMax, bytesPerMs: fault.bytesPerMs },
        });
      }
      case "pause":
        if (!node.isUp || node.paused) return undefined;
        this.#note(`${node.name} is paused`);
        node.pause();
        return () => this.#resume(node);
      case "clockJump":
        this.#note(`the wall clock of ${node.name} jumps by ${Math.round(fault.micros / 1000)} ms`);
        node.jumpWall(fault.micros);
        return () => node.jumpWall(-fault.micros);
      case "crash":
        return this.#kill(node, "all");
      case "corruptTable":
        return this.#context.canLose(node) ? node.corruptTable() : undefined;
      case "disconnect":
        this.#note(`${node.name} loses its connections`);
        this.#context.world.network.disconnect(node.name);
        return () => {};
      default:
        return this.#injectDiskFault(node, fault);
    }
  }

  #upgrade(node: SimNode | undefined): (() => void) | undefined {
    if (node === undefined) return undefined;
    this.#note(`${node.name} is upgraded`);
    node.supports = undefined;
    return this.#kill(node, "all");
  }

  #copy(fault: CopyFault): void {
    const node = this.#target(fault.target);
    // Until placement has its voters, a copy of the first node would be a quorum by itself.
    if (node !== undefined && this.#context.canLose(node))
      this.#context.copies.begin(node, fault, () => this.#healed);
  }

  #resume(node: SimNode): void {
    this.#note(`${node.name} resumes`);
    node.resume();
  }

  #injectDiskFault(
    node: SimNode,
    fault: Extract<Fault, { kind: "slowDisk" | "slowTables" | "failingDisk" | "fullDisk" }>,
  ): () => void {
    const { faults } = node.disk;
    this.#note(`${fault.kind} on ${node.name}`);
    if (fault.kind === "slowDisk") {
      const random = this.#random.fork(`slow ${node.name} ${fault.atMs}`);
      faults.syncDelayMs = () => random.below(fault.syncMsMax * 1000) / 1000;
    } else if (fault.kind === "slowTables") faults.slowTables = fault.tables;
    else if (fault.kind === "failingDisk") {
      if (fault.fails === "writes") faults.failWrites = true;
      else faults.failSyncs = true;
    } else faults.occupiedBytes = node.disk.freeBytes - fault.freeBytes;
    return () => node.healDisk();
  }

  #isolate(node: SimNode): () => void {
    this.#note(`${node.name} is isolated`);
    return this.#context.links.add({
      applies: (from, to) => (from === node.name) !== (to === node.name),
      link: { cut: true },
    });
  }

  #partition(fault: Extract<Fault, { kind: "partition" }>): (() => void) | undefined {
    const nodes = this.#context.nodes();
    const named = (numbers: readonly number[]): Set<string> =>
      new Set(numbers.flatMap((i) => nodes[i]?.name ?? []));
    const side = named(fault.side);
    const bridge = fault.bridge === undefined ? undefined : nodes[fault.bridge]?.name;
    if (side.size === 0 || side.size === nodes.length) return undefined;
    const across = fault.bothWays ? "" : " one way";
    this.#note(
      `partition${across}: ${[...side].join(" ")}${bridge === undefined ? "" : ` with bridge ${bridge}`}`,
    );
    return this.#context.links.add({
      applies: (from, to) => {
        if (from === bridge || to === bridge) return false;
        return fault.bothWays ? side.has(from) !== side.has(to) : side.has(from) && !side.has(to);
      },
      link: { cut: true },
    });
  }

  #kill(node: SimNode | undefined, keep: "all" | "random" | "none"): (() => void) | undefined {
    if (node === undefined || !node.isUp) return undefined;
    this.#note(`${node.name} ${keep === "all" ? "crashes" : "loses power"}`);
    if (keep !== "all") this.count("unsyncedBatchesAtRisk", node.disk.unsyncedBatches);
    node.kill({ keep });
    return () => node.start();
  }

  #blackout(keep: "random" | "none"): () => void {
    const nodes = this.#context.nodes().filter((node) => node.isUp);
    this.#note("all nodes lose power");
    for (const node of nodes) node.kill({ keep });
    return () => {
      for (const node of nodes) node.start();
    };
  }

  /**
   * Restarts a machine with an empty disk under its old name, which the cluster must reject (R1), or with a
   * damaged disk, from which it must refuse to start (R7). A new machine then replaces it.
   */
  #wipe(fault: Extract<Fault, { kind: "wipe" }>): (() => void) | undefined {
    const node = this.#context.nodes()[fault.node];
    if (node === undefined || !this.#context.canLose(node)) return undefined;
    node.kill({ keep: "none" });
    const isDamaged = fault.damaged && node.damage();
    if (!isDamaged) node.wipe();
    this.#note(`${node.name} ${isDamaged ? "has a damaged disk" : "loses its disk"}`);
    node.start();
    return () => this.#context.replace(node);
  }
}
