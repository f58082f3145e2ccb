import { equalBytes, type GroupId, type ShardDescriptor } from "#proto";
import type { PlacementView } from "../cluster/assembly.ts";
import type { SimNode } from "../cluster/sim-node.ts";
import type { World } from "../cluster/world.ts";
import { scratchKeyspace } from "../workload/store/names.ts";
import type { AdminAction } from "./schedule.ts";

/** What the driver needs to know about the cluster. */
export interface ClusterView {
  readonly nodes: () => readonly SimNode[];
  /** Returns the shard at this position, counting from 0. */
  readonly shardAt: (number: number) => GroupId;
}

const adminTimeoutMs = 3000;
/** Reactivation is repeated, because a drain request may arrive after the request that undoes it. */
const activateEveryMs = 500;

/** Sends admin requests to placement through any node, as an operator would. A rejection is valid. */
export class AdminDriver {
  readonly counts: Record<string, number> = {};
  readonly #world: World;
  readonly #cluster: ClusterView;
  #activatedAtMs = Number.NEGATIVE_INFINITY;
  #requests = 0;
  /** The deadlines of the drains and decommissions without a response. A crashed node never sends one. */
  readonly #leaving = new Set<{ readonly untilMs: number }>();
  /** The deadlines of the creations of keyspaces that placement has not accepted. */
  readonly #creating = new Set<{ readonly untilMs: number }>();

  constructor(world: World, cluster: ClusterView) {
    this.#world = world;
    this.#cluster = cluster;
  }

  /** @returns a function that undoes the action, or undefined if the request could not be sent */
  begin(action: AdminAction): (() => void) | undefined {
    const node = (number: number): string | undefined => this.#cluster.nodes()[number]?.name;
    switch (action.kind) {
      case "split": {
        const id = this.#cluster.shardAt(action.shard);
        return this.#submit("shards.split", { id, ways: action.ways }) ? () => {} : undefined;
      }
      case "merge":
        return this.#merge(this.#cluster.shardAt(action.shard));
      case "move":
        return this.#move(this.#cluster.shardAt(action.shard), node(action.to));
      case "drain":
        return this.#membership(node(action.node), "nodes.drain", "nodes.undrain");
      case "decommission":
        return this.#membership(node(action.node), "nodes.decommission", "nodes.recommission");
      case "deleteKeyspace":
        return this.#submit("keyspaces.delete", { name: scratchKeyspace })
          ? () => this.createKeyspace({ name: scratchKeyspace, shards: 1 })
          : undefined;
      default:
        return this.#submit("rebalance", {}) ? () => {} : undefined;
    }
  }

  /** Moves one of the shard's replicas to the node `to`. */
  #move(id: GroupId, to: string | undefined): (() => void) | undefined {
    const from = this.#cluster
      .nodes()
      .find(({ name, process }) => name !== to && process?.host.view(id) !== undefined);
    if (from === undefined || to === undefined) return undefined;
    return this.#submit("shards.move", { id, from: from.name, to }) ? () => {} : undefined;
  }

  #merge(id: GroupId): (() => void) | undefined {
    const shards = this.placement()?.shards ?? [];
    const shard = shards.find((other) => other.id === id);
    const isNext = (a: ShardDescriptor, b: ShardDescriptor): boolean =>
      a.keyspace === b.keyspace && a.end.length > 0 && equalBytes(a.end, b.start);
    const other =
      shard === undefined
        ? undefined
        : (shards.find((s) => isNext(shard, s)) ?? shards.find((s) => isNext(s, shard)));
    if (other === undefined) return undefined;
    return this.#submit("shards.merge", { id, with: other.id }) ? () => {} : undefined;
  }

  /** Undefined while placement has no leader. */
  placement(): PlacementView | undefined {
    return this.#cluster
      .nodes()
      .map(({ process }) => process?.placement())
      .find((seen) => seen !== undefined);
  }

  #membership(name: string | undefined, operation: string, opposite: string): (() => void) | undefined {
    if (name === undefined) return undefined;
    const request = { untilMs: this.#world.clock.nowMs() + adminTimeoutMs };
    this.#leaving.add(request);
    const forget = (): void => void this.#leaving.delete(request);
    if (!this.#submit(operation, { name }, forget)) {
      forget();
      return undefined;
    }
    return () => void this.#submit(opposite, { name });
  }

  createKeyspace(parameters: Readonly<Record<string, unknown>>): void {
    const request = { untilMs: this.#world.clock.nowMs() + adminTimeoutMs };
    this.#creating.add(request);
    this.#submit("keyspaces.create", parameters, (ok) => ok && this.#creating.delete(request));
  }

  /** Whether placement may be about to commit shards that it does not list yet. */
  get mayBeCreating(): boolean {
    return this.#creating.values().some(({ untilMs }) => this.#world.clock.nowMs() < untilMs);
  }

  /** Changes cluster settings, retrying until the change is accepted. */
  configure(settings: Readonly<Record<string, unknown>>, done: () => void): void {
    this.insist("config.set", { changes: settings }, done);
  }

  /** Retries a request until it is accepted. */
  insist(operation: string, parameters: Readonly<Record<string, unknown>>, done: () => void): void {
    const submit = (): void => {
      if (!this.#submit(operation, parameters, (ok) => (ok ? done() : again()))) again();
    };
    const again = (): void => void this.#world.clock.after(100, submit);
    submit();
  }

  /**
   * Reactivates all nodes. Returns true once all are active, no request in flight can change that, and no
   * operation is running.
   */
  settle(): boolean {
    this.activate();
    const nowMs = this.#world.clock.nowMs();
    if ([...this.#leaving].some(({ untilMs }) => nowMs < untilMs)) return false;
    const model = this.placement();
    return model?.running === 0 && model.nodes.every(({ membership }) => membership === "active");
  }

  /** Undrains or recommissions every node that is not active. */
  activate(): void {
    const nowMs = this.#world.clock.nowMs();
    const model = this.placement();
    if (model === undefined || nowMs - this.#activatedAtMs < activateEveryMs) return;
    this.#activatedAtMs = nowMs;
    for (const { name, membership } of model.nodes) {
      if (membership === "draining") this.#submit("nodes.undrain", { name });
      else if (membership !== "active") this.#submit("nodes.recommission", { name });
    }
  }

  #submit(
    operation: string,
    parameters: Readonly<Record<string, unknown>>,
    done: (ok: boolean) => void = () => {},
  ): boolean {
    const { clock, trace } = this.#world;
    const available = this.#cluster.nodes().filter((node) => node.alive && !node.paused);
    this.#requests += 1;
    const entryNode = available[this.#requests % Math.max(1, available.length)]?.process;
    if (entryNode === undefined) return false;
    const request = `${operation} ${JSON.stringify(parameters)}`;
    trace.note(clock.nowMs(), `OPERATOR ${request}`);
    entryNode.router.admin({ operation, parameters }, adminTimeoutMs, (outcome) => {
      const ok = outcome.kind === "ok";
      const kind = ok ? operation : `${operation} rejected`;
      this.counts[kind] = (this.counts[kind] ?? 0) + 1;
      trace.note(clock.nowMs(), `${request}: ${ok ? "accepted" : JSON.stringify(outcome).slice(0, 160)}`);
      done(ok);
    });
    return true;
  }
}
