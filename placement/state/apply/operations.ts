import {
  type GroupId,
  isSameEpoch,
  type NodeId,
  type ReplicaId,
  type ShardDescriptor,
  type SplitChild,
} from "#proto";
import { invariant } from "#runtime";
import type { CommandOf } from "../commands.ts";
import type { NewEvent } from "../events.ts";
import type { OperationRow, Step } from "../records.ts";
import { operationOf, type PlacementState } from "../state.ts";
import type { Tables } from "../tables.ts";
import { finishTask, startTask } from "./jobs.ts";
import { rollBack } from "./merges.ts";
import { type Applied, done, rejected } from "./result.ts";

/**
 * Applies the commands for operations, which change one group.
 * @module
 */

/** The number of finished operations that are kept for inspection. */
export const finishedOperationsMax = 400;

export function beginOperation(
  tables: Tables,
  c: CommandOf<"operation.begin">,
  stampMicros: number,
): Applied {
  const { state } = tables;
  if (c.group !== 0 && !state.shards.has(c.group)) return rejected(`shard ${c.group} not found`);
  const running = operationOf(state, c.group);
  const isPreempted = running?.background === true && c.background !== true;
  if (running !== undefined && !isPreempted) {
    return rejected(`operation ${running.id} is running on the same group`);
  }
  if (c.target !== undefined) {
    if (!state.shards.has(c.target)) return rejected(`shard ${c.target} not found`);
    const other = operationOf(state, c.target);
    if (other !== undefined) return rejected(`operation ${other.id} is running on shard ${c.target}`);
  }
  const id = state.counters.operation;
  const error = startTask(tables, c, id);
  if (error !== undefined) return rejected(error);
  const why = "preempted by a higher-priority operation";
  const ended = running === undefined ? [] : finish(tables, running, "cancelled", why, stampMicros).events;
  invariant(operationOf(state, c.group) === undefined, "a group runs at most one operation");
  const steps = assignIds(tables, c.group, c.steps);
  tables.putCounters({ ...state.counters, operation: id + 1 });
  tables.putOperation({
    id,
    kind: c.kind,
    group: c.group,
    reason: c.reason,
    steps,
    ...(c.target === undefined ? {} : { target: c.target }),
    ...(c.trigger === undefined ? {} : { trigger: c.trigger }),
    ...(c.move === undefined ? {} : { move: c.move }),
    ...(c.job === undefined ? {} : { job: c.job }),
    ...(c.background === true ? { background: true } : {}),
    at: 0,
    stepStartedMicros: stampMicros,
    state: "running",
    startedMicros: stampMicros,
  });
  tables.recordDecision(c.group, { atMicros: stampMicros, kind: c.kind, reason: c.reason });
  return done(id, ...ended, operationEvent(c.kind, c.group, c.reason, stampMicros));
}

function operationEvent(kind: string, shard: GroupId, reason: string, atMicros: number): NewEvent {
  return { atMicros, kind, reason, ...(shard === 0 ? {} : { shard }) };
}

/**
 * Assigns the ids of new replicas and of a split's children. Ids are assigned only at apply, so a command
 * names a new replica by the negated id of its node. All mentions of one node become the same replica.
 */
function assignIds(tables: Tables, group: GroupId, steps: readonly Step[]): Step[] {
  const assigned = new Map<NodeId, ReplicaId>();
  const next = (): ReplicaId => {
    const { counters } = tables.state;
    tables.putCounters({ ...counters, replica: counters.replica + 1 });
    return counters.replica;
  };
  const resolve = (id: number): ReplicaId => {
    if (id >= 0) return id;
    return assigned.getOrInsertComputed(-id, next);
  };
  return steps.map((step): Step => {
    switch (step.kind) {
      case "transfer":
        return { ...step, to: resolve(step.to) };
      case "caughtUp":
        return { ...step, replicas: step.replicas.map(resolve) };
      case "conf":
        return {
          ...step,
          added: step.added.map((site) => ({ ...site, replicaId: resolve(site.replicaId) })),
          changes: step.changes.map((change) => ({ ...change, id: resolve(change.id) })),
        };
      case "split": {
        const parent = tables.state.shards.get(group)?.descriptor;
        if (parent === undefined) return step;
        return { ...step, children: step.boundaries.map(() => assignChildIds(tables, parent, next)) };
      }
      default:
        return step;
    }
  });
}

function assignChildIds(tables: Tables, parent: ShardDescriptor, next: () => ReplicaId): SplitChild {
  const { shard } = tables.state.counters;
  tables.putCounters({ ...tables.state.counters, shard: shard + 1 });
  const replicas = parent.replicas.map(({ replicaId }) => ({ parent: replicaId, child: next() }));
  return { id: shard, replicas };
}

export function advanceOperation(
  tables: Tables,
  c: CommandOf<"operation.advance">,
  stampMicros: number,
): Applied {
  const row = tables.state.operations.get(c.id);
  if (row?.state !== "running" || row.at + 1 !== c.at)
    return rejected(`operation ${c.id} is not at the expected step`);
  if (c.at >= row.steps.length) {
    const { state, detail } = row.rollback ?? { state: "done", detail: "" };
    return finish(tables, row, state, detail, stampMicros);
  }
  tables.putOperation({ ...row, at: c.at, stepStartedMicros: stampMicros });
  const reason = `step ${c.at} of ${row.steps.length}: ${row.reason}`;
  return done(0, operationEvent(`${row.kind}_progress`, row.group, reason, stampMicros));
}

/** Replaces the `suggest` step with a split at the suggested boundaries, and assigns the children's ids. */
export function decideSplit(tables: Tables, c: CommandOf<"operation.split">, stampMicros: number): Applied {
  const { state } = tables;
  const row = state.operations.get(c.id);
  const parent = row === undefined ? undefined : state.shards.get(row.group)?.descriptor;
  if (row?.state !== "running" || row.steps[row.at]?.kind !== "suggest" || parent === undefined) {
    return rejected(`operation ${c.id} is not waiting for split boundaries`);
  }
  const split = { kind: "split", expected: parent.epoch, boundaries: c.boundaries, children: [] } as const;
  const [step] = assignIds(tables, row.group, [split]);
  invariant(step !== undefined, "assigning ids keeps every step");
  const steps = row.steps.map((other, at) => (at === row.at ? step : other));
  tables.putOperation({ ...row, steps, stepStartedMicros: stampMicros });
  return done(row.id);
}

export function endOperation(tables: Tables, c: CommandOf<"operation.end">, stampMicros: number): Applied {
  const row = tables.state.operations.get(c.id);
  if (row?.state !== "running") return rejected(`operation ${c.id} is not running`);
  return rollBack(tables, row, c, stampMicros) ?? finish(tables, row, c.state, c.detail, stampMicros);
}

export function finish(
  tables: Tables,
  row: OperationRow,
  state: Exclude<OperationRow["state"], "running">,
  detail: string,
  stampMicros: number,
): Applied {
  invariant(row.state === "running", "an operation ends once");
  const at = state === "done" ? row.steps.length : row.at;
  tables.putOperation({
    ...row,
    at,
    state,
    finishedMicros: stampMicros,
    ...(detail === "" ? {} : { detail }),
  });
  finishTask(tables, row, state, detail);
  trimOperations(tables);
  const reason = detail === "" ? row.reason : `${row.reason}: ${detail}`;
  if (state !== "done") {
    tables.recordDecision(row.group, { atMicros: stampMicros, kind: `${row.kind}_${state}`, reason });
  }
  return done(row.id, operationEvent(`${row.kind}_${state}`, row.group, reason, stampMicros));
}

function trimOperations(tables: Tables): void {
  const { state } = tables;
  const finished = [...state.operations.values()]
    .filter((row) => row.state !== "running" && !mayStillSplit(state, row))
    .map((row) => row.id)
    .sort((a, b) => a - b);
  for (const id of finished.slice(0, Math.max(0, finished.length - finishedOperationsMax))) {
    tables.deleteOperation(id);
  }
}

/** An ended operation's split may still be in its shard's log. Its ids are needed until the epoch changes. */
function mayStillSplit(state: PlacementState, row: OperationRow): boolean {
  const step = row.steps[row.at];
  if (step?.kind !== "split") return false;
  const epoch = state.shards.get(row.group)?.descriptor.epoch;
  return epoch !== undefined && isSameEpoch(epoch, step.expected);
}
