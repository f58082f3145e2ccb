import type { GroupId, NodeId, ReplicaId } from "#proto";
import type { ConfState } from "#raft/core";
import type { Engine } from "#storage";
import type { HostOptions } from "../options.ts";
import { ListMachine } from "./list-machine.ts";
import { HostCluster, type HostClusterOptions } from "./virtual-cluster.ts";

/**
 * Runs several hosts in one process under a virtual clock, with `ListMachine` as the state machine. By
 * default, replica i of every group is on node i.
 * @module
 */

export interface HarnessOptions extends HostClusterOptions {
  readonly seed?: number;
  readonly groups?: number;
  readonly makeCore?: HostOptions["makeCore"];
  /** Called for each state machine when it is created. */
  readonly onMachine?: (node: NodeId, group: GroupId, machine: ListMachine) => void;
}

export class HostHarness extends HostCluster<HarnessOptions> {
  readonly engines: Map<NodeId, Engine> = new Map();
  readonly machines: Map<string, ListMachine> = new Map();

  constructor(options: HarnessOptions = {}) {
    super(options.seed ?? 1, options);
    this.bootAll();
  }

  boot(node: NodeId): void {
    const { onMachine, makeCore } = this.options;
    const engine = this.openEngine(node);
    const host = this.createHost(node, {
      engine,
      factory: {
        make: (group) => {
          const machine = new ListMachine(engine, group);
          this.machines.set(`${node}/${group}`, machine);
          onMachine?.(node, group, machine);
          return machine;
        },
      },
      ...(makeCore === undefined ? {} : { makeCore }),
    });
    this.engines.set(node, engine);
    host.start();
  }

  machine(node: NodeId, group: GroupId): ListMachine {
    const machine = this.machines.get(`${node}/${group}`);
    if (machine === undefined) throw new Error(`no machine ${node}/${group}`);
    return machine;
  }

  /** Creates a group's initial replicas on the nodes `voters`, with replica ids equal to node ids. */
  create(group: GroupId, voters: readonly NodeId[]): void {
    for (const node of voters) this.createOne(group, node, node, voters);
  }

  createOne(
    group: GroupId,
    node: NodeId,
    replica: ReplicaId,
    voters: readonly ReplicaId[],
    done: (result: string) => void = () => {},
  ): void {
    const conf: ConfState = { voters, outgoing: [], learners: [], learnersNext: [], autoLeave: false };
    this.host(node).create({ group, replica, conf, index: 10, term: 5, rows: () => {} }, done);
  }

  /** Proposes on the leader and returns the kind of the outcome. */
  put(group: GroupId, text: string): string {
    this.until(`put ${text}`, () => this.leaderOf(group) !== undefined);
    const leader = this.host(this.leaderOf(group) ?? 0);
    return this.wait(`outcome of ${text}`, (done) =>
      leader.propose(group, Buffer.from(text), ({ kind }) => done(kind)),
    );
  }

  read(node: NodeId, group: GroupId): { outcome: string; commands: string[] } {
    return this.wait("read", (done) =>
      this.host(node).read(group, { lease: false, timeoutMs: 5_000 }, ({ kind }) =>
        done({ outcome: kind, commands: this.machine(node, group).commands() }),
      ),
    );
  }
}

/** A harness in which groups 1 to `groups` have each elected a leader. */
export function withLeaders(
  options: HarnessOptions = {},
  voters: readonly NodeId[] = [1, 2, 3],
): HostHarness {
  const harness = new HostHarness(options);
  const groups = Array.from({ length: options.groups ?? 1 }, (_, i) => i + 1);
  for (const group of groups) harness.create(group, voters);
  for (const group of groups)
    harness.until(`leader of ${group}`, () => harness.leaderOf(group) !== undefined);
  return harness;
}
