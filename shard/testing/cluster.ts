import {
  type ConfContext,
  confContextCodec,
  firstLogIndex,
  firstLogTerm,
  type GroupId,
  type IdempotencyLimits,
  inRange,
  isNewerEpoch,
  type KvCommand,
  type NodeId,
  type ReadRequest,
  type ReadResponse,
  type ReplicaId,
  type ShardDescriptor,
  type WriteResponse,
} from "#proto";
import type { ConfChange, MemberChange } from "#raft/core";
import type { Host, StateMachine, StateMachineFactory } from "#raft/host";
import { HostCluster, type HostClusterOptions } from "#raft/host/testing";
import { type Logger, silentLogger } from "#runtime";
import type { Engine } from "#storage";
import type { LogCommand } from "../apply/command.ts";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import { ShardService } from "../service/service.ts";
import { initialRows } from "../store/state-rows.ts";
import { ServiceCaller } from "./caller.ts";

/**
 * Nodes with Raft hosts and shard services under a virtual clock. There is no placement and no router: tests
 * call the services directly.
 * @module
 */

export interface TestNode {
  readonly id: NodeId;
  readonly host: Host;
  readonly engine: Engine;
  readonly service: ShardService;
  readonly caller: ServiceCaller;
}

export interface ClusterOptions extends HostClusterOptions {
  readonly seed: number;
  readonly nodes: number;
  /** Wraps each state machine, to inject a bug. */
  readonly wrap?: (machine: StateMachine) => StateMachine;
  /** The log commands that a node's build supports; called when the node starts. */
  readonly commands?: (node: NodeId) => readonly LogCommand[];
  readonly requestLimits?: IdempotencyLimits;
  /** Decides which replicas a message may create. A real node decides by its routes. */
  readonly expects?: NonNullable<StateMachineFactory["expects"]>;
}

export const testKeyspace = 1;

export class ShardCluster extends HostCluster<ClusterOptions> {
  readonly nodes: Map<NodeId, TestNode> = new Map();
  /** How often each message was logged, which shows the paths taken. */
  readonly logged: Map<string, number> = new Map();
  #nextReplica = 100;

  constructor(options: ClusterOptions) {
    super(`shards/${options.seed}`, options);
    this.bootAll();
  }

  readonly #logger: Logger = {
    ...silentLogger,
    info: (_fields, text) => this.#count(text),
    warn: (_fields, text) => this.#count(text),
  };

  #count(text: string): void {
    this.logged.set(text, (this.logged.get(text) ?? 0) + 1);
  }

  boot(id: NodeId): void {
    const { clock } = this;
    const engine = this.openEngine(id);
    const caller = new ServiceCaller();
    const { commands, requestLimits } = this.options;
    const service = new ShardService({
      engine,
      clock,
      rpc: caller,
      settings: {
        maxValueBytes: 2 ** 20,
        maxInflightBytes: 2 ** 26,
        watch: { keepMs: 3_600_000, keepBytes: 2 ** 26 },
        ...(requestLimits === undefined ? {} : { requestLimits }),
      },
      ...(commands === undefined ? {} : { commands: commands(id) }),
    });
    const { wrap = (machine) => machine, expects } = this.options;
    const host = this.createHost(id, {
      engine,
      logger: this.#logger,
      factory: {
        make: (group, replica) => {
          const machine = service.make(group, replica);
          return machine && wrap(machine);
        },
        ...(expects === undefined ? {} : { expects }),
      },
    });
    this.nodes.set(id, { id, host, engine, service, caller });
    host.start();
    service.start(host);
  }

  protected override kill(id: NodeId): void {
    super.kill(id);
    this.node(id).service.close();
    this.nodes.delete(id);
  }

  node(id: NodeId): TestNode {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`node ${id} is down`);
    return node;
  }

  newReplica(): ReplicaId {
    this.#nextReplica += 1;
    return this.#nextReplica;
  }

  /** Creates a shard's initial replicas, as placement would. */
  create(id: GroupId, on: readonly NodeId[], start: Uint8Array, end: Uint8Array): ShardDescriptor {
    const replicas = on.map((nodeId) => ({ replicaId: this.newReplica(), nodeId, role: "voter" as const }));
    const epoch = { version: 1, confVersion: 1 };
    const shard: ShardDescriptor = { id, keyspace: testKeyspace, start, end, epoch, replicas };
    const voters = replicas.map((r) => r.replicaId);
    for (const { nodeId, replicaId } of replicas) {
      this.node(nodeId).host.create(
        {
          group: id,
          replica: replicaId,
          conf: { voters, outgoing: [], learners: [], learnersNext: [], autoLeave: false },
          index: firstLogIndex,
          term: firstLogTerm,
          rows: initialRows(shard),
        },
        () => {},
      );
    }
    return shard;
  }

  machine(id: NodeId, group: GroupId): ShardStateMachine | undefined {
    return this.nodes.get(id)?.service.machineOf(group);
  }

  /** The newest descriptors that any node has, by shard. */
  descriptors(): Map<GroupId, ShardDescriptor> {
    const newest = new Map<GroupId, ShardDescriptor>();
    for (const { host, service } of this.nodes.values()) {
      for (const group of host.groups()) {
        const shard = service.machineOf(group)?.descriptor;
        const known = newest.get(group);
        if (shard !== undefined && (known === undefined || isNewerEpoch(shard.epoch, known.epoch)))
          newest.set(group, shard);
      }
    }
    return newest;
  }

  write(id: NodeId, shard: GroupId, command: KvCommand, done: (answer: WriteResponse) => void): void {
    this.nodes.get(id)?.caller.write(shard, command, done);
  }

  read(id: NodeId, request: ReadRequest, done: (answer: ReadResponse) => void): void {
    this.nodes.get(id)?.caller.read(request, done);
  }
}

/** A membership change as placement would propose it. */
export function confChange(
  changes: readonly MemberChange[],
  joint: boolean,
  context: ConfContext,
): ConfChange {
  return { transition: joint ? "explicit" : "auto", changes, context: confContextCodec.encode(context) };
}

/** A router's route cache, corrected by the responses of replicas. */
export class TestRoutes {
  readonly #shards: Map<GroupId, ShardDescriptor> = new Map();

  learn(shards: Iterable<ShardDescriptor>): void {
    for (const shard of shards) {
      const known = this.#shards.get(shard.id);
      if (known === undefined || isNewerEpoch(shard.epoch, known.epoch)) this.#shards.set(shard.id, shard);
    }
  }

  lookup(key: Uint8Array): ShardDescriptor | undefined {
    let best: ShardDescriptor | undefined;
    for (const shard of this.#shards.values()) {
      if (!inRange(key, shard.start, shard.end)) continue;
      if (best === undefined || shard.epoch.version > best.epoch.version) best = shard;
    }
    return best;
  }
}
