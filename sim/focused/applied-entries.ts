import type { Recovery, ShardPlan, Survey } from "#node/recovery";
import {
  encodeKey,
  equalBytes,
  type GroupId,
  inRange,
  type KeyspaceDescriptor,
  type ShardDescriptor,
} from "#proto";
import type { Entry } from "#raft/core";
import type { StateMachine, TakeOver } from "#raft/host";
import type { Clock } from "#runtime";
import { ShardStateMachine } from "#shard";
import type { OverlayBatch } from "#storage";
import { entryOf } from "../checker/entry-of.ts";
import type { Assembly } from "../cluster/assembly.ts";
import { MachineWrapper } from "../probes/machine-wrapper.ts";

interface AppliedEntry {
  readonly term: number;
  /** When the first replica applied it. */
  readonly atMs: number;
  /** The shard's range before and after it. */
  readonly ranges: readonly ShardDescriptor[];
}

/** Records the entries that the shards apply, to derive which of them a recovery loses. */
export class AppliedEntries {
  readonly #clock: Clock;
  /** By index. */
  readonly #entries = new Map<GroupId, Map<number, AppliedEntry>>();
  #isStopped = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  observe(assembly: Assembly): Assembly {
    return {
      ...assembly,
      node: (parts, done) => {
        const wrapMachine = (machine: StateMachine, group: GroupId): StateMachine => {
          const probed = parts.overrides.wrapMachine(machine, group);
          if (this.#isStopped || !(machine instanceof ShardStateMachine)) return probed;
          const entries = entryOf(this.#entries, group, () => new Map<number, AppliedEntry>());
          return new Recorder(probed, machine, entries, this.#clock);
        };
        assembly.node({ ...parts, overrides: { ...parts.overrides, wrapMachine } }, done);
      },
    };
  }

  /** Processes that start afterwards are not observed. */
  stop(): void {
    this.#isStopped = true;
  }

  /**
   * @returns a function that gives the time of the earliest lost entry of a key's shards: infinite if none is
   *   lost, and 0 if all of the key's data is
   */
  lossOf(
    { shards }: Recovery,
    surveys: readonly Survey[],
  ): (key: string, keyspace: KeyspaceDescriptor) => number {
    const lost = [...this.#entries].flatMap(([group, entries]) => {
      const plan = shards.find(({ id }) => id === group);
      const kept = plan === undefined ? 0 : keptIndexOf(plan, surveys, entries);
      return [...entries].filter(([index]) => index > kept).map(([, entry]) => entry);
    });
    const emptied = shards.filter(({ fate }) => fate === "empty").map(({ descriptor }) => descriptor);
    const losses = [...lost, { atMs: 0, ranges: emptied }];
    return (key, { id, partition, slots }) => {
      const encoded = encodeKey(Buffer.from(key), partition, slots);
      const holds = ({ keyspace, start, end }: ShardDescriptor): boolean =>
        keyspace === id && inRange(encoded, start, end);
      return Math.min(...losses.filter(({ ranges }) => ranges.some(holds)).map(({ atMs }) => atMs));
    };
  }
}

/** The index up to which the recovered shard has the entries that were applied before the disaster. */
export function keptIndexOf(
  { id, fate, node, descriptor }: ShardPlan,
  surveys: readonly Survey[],
  entries: ReadonlyMap<number, AppliedEntry>,
): number {
  if (fate === "whole") return Number.POSITIVE_INFINITY;
  const replica = surveys.find((survey) => survey.node.id === node)?.shards.find(({ group }) => group === id);
  if (replica === undefined) return 0;
  const { last, applied } = replica;
  // A shard shrinks before it applies the rest of its log, and then rejects the commands for its former keys.
  if (!equalBytes(replica.descriptor.end, descriptor.end)) return applied;
  // By log matching, a log that ends in an entry's term, and no earlier than that entry, contains it.
  const index = Math.min(last.index, Math.max(...entries.keys()));
  return entries.get(index)?.term === last.term ? index : applied;
}

class Recorder extends MachineWrapper {
  readonly #shard: ShardStateMachine;
  readonly #entries: Map<number, AppliedEntry>;
  readonly #clock: Clock;

  constructor(
    inner: StateMachine,
    shard: ShardStateMachine,
    entries: Map<number, AppliedEntry>,
    clock: Clock,
  ) {
    super(inner);
    this.#shard = shard;
    this.#entries = entries;
    this.#clock = clock;
  }

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    const before = this.#shard.currentDescriptor;
    const results = super.apply(entry, tx, takeOver);
    const ranges = [before, this.#shard.currentDescriptor];
    entryOf(this.#entries, entry.index, () => ({ term: entry.term, atMs: this.#clock.nowMs(), ranges }));
    return results;
  }
}
