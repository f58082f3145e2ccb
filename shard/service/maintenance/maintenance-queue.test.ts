import { expect, it } from "vitest";
import type { GroupId } from "#proto";
import { VirtualClock } from "#runtime";
import type { ShardStateMachine } from "../../apply/state-machine.ts";
import type { LocalShard } from "../replicas/local-shards.ts";
import { ChangeLogCleaner } from "./change-log-cleaner.ts";
import { type MaintenanceContext, MaintenanceQueue } from "./maintenance-queue.ts";

/** Led shards, each of which needs `commands` applied commands. */
function fixture(count: number, commands: number) {
  const clock = new VirtualClock();
  const machines = Array.from({ length: count }, (_, group) => {
    const machine = {
      group,
      left: commands,
      leadership: { isLeader: true },
      frozen: undefined as object | undefined,
      clockMicros: 0,
      changeLog: { hasLapsedChunks: (micros: number): boolean => micros > 0 && machine.left > 0 },
    };
    return machine;
  });
  const inFlight: { group: GroupId; done: (isApplied: boolean) => void }[] = [];
  const idle: GroupId[] = [];
  const context: MaintenanceContext = {
    shards: {
      find: (group) => ({ machine: machines[group] }) as unknown as LocalShard,
      led: () => machines.map(({ group }) => group),
    },
    clock,
    propose: (group, _command, done) => inFlight.push({ group, done }),
  };
  const queue = new MaintenanceQueue(context, {
    inFlightMax: 2,
    pauseMs: 10,
    commandFor: ({ group }: ShardStateMachine) => (machines[group]!.left > 0 ? Uint8Array.of(1) : undefined),
    onIdle: (group) => idle.push(group),
  });
  /** Ends the commands that are in flight after `ms`. @returns their shards */
  const endAfter = (ms: number, isApplied = true): GroupId[] => {
    clock.advance(ms);
    return inFlight.splice(0).map(({ group, done }) => {
      if (isApplied) machines[group]!.left -= 1;
      done(isApplied);
      return group;
    });
  };
  return { context, machines, queue, idle, endAfter };
}

it("R13: visits shards in round-robin order, within the limit and with a pause, until none needs a command", () => {
  const { queue, idle, endAfter } = fixture(3, 2);
  for (const group of [0, 1, 2]) queue.add(group);
  expect([1, 9, 1, 10, 10].map((ms) => endAfter(ms))).toEqual([[0, 1], [], [2, 0], [1, 2], []]);
  expect(idle.toSorted()).toEqual([0, 1, 2]);
});

it("a shard has one command in flight, however often it is added", () => {
  const { context, queue, endAfter } = fixture(1, 5);
  queue.add(0);
  queue.expedite(0);
  queue.add(0);
  queue.expedite(0);
  context.clock.after(1, () => queue.add(0));
  expect(endAfter(100)).toEqual([0]);
});

it("retries a failed command and a frozen shard later, and drops a shard that has another leader", () => {
  const { machines, queue, endAfter } = fixture(3, 1);
  machines[1]!.frozen = {};
  for (const group of [0, 1, 2]) queue.add(group);
  expect(endAfter(1, false)).toEqual([0, 2]);
  machines[1]!.frozen = undefined;
  machines[2]!.leadership.isLeader = false;
  expect([200, 100, 1_000].map((ms) => endAfter(ms))).toEqual([[], [1, 0], []]);
});

it("R13: lapsed change logs get their no-ops in eight shards at a time, and in all of them at last", () => {
  const { context, machines, endAfter } = fixture(20, 2);
  const cleaner = new ChangeLogCleaner(context);
  expect([60_001, 100, 100, 100, 100, 100].map((ms) => endAfter(ms).length)).toEqual([8, 8, 8, 8, 8, 0]);
  expect(machines.filter(({ left }) => left !== 0)).toEqual([]);
  cleaner.close();
});
