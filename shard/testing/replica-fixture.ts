/**
 * One replica's state machine over an in-memory engine. The test supplies the entries.
 * @module
 */
import {
  encodeCommand,
  type GroupId,
  type KvCommand,
  type ReplicaId,
  type ShardDescriptor,
  type WriteResponse,
} from "#proto";
import { type Clock, VirtualClock } from "#runtime";
import { type Engine, OverlayBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import type { CommandResult } from "../apply/command.ts";
import { type ShardObserver, ShardStateMachine } from "../apply/state-machine.ts";
import { initialRows } from "../store/state-rows.ts";
import { encodeAnyEntry } from "./entries.ts";

export const testSession = "00000000000000a1";

export const testDescriptor: ShardDescriptor = {
  id: 7,
  keyspace: 1,
  start: Uint8Array.of(0x61),
  end: Uint8Array.of(0x74),
  epoch: { version: 3, confVersion: 5 },
  replicas: [
    { replicaId: 11, nodeId: 1, role: "voter" },
    { replicaId: 12, nodeId: 2, role: "voter" },
    { replicaId: 13, nodeId: 3, role: "voter" },
  ],
};

/** A put of "v" under "k", the first of its session, with a distant deadline. `part` overrides fields. */
export function testCommand(
  part: Partial<Omit<KvCommand, "attempt">> & { attempt?: Partial<KvCommand["attempt"]> } = {},
): KvCommand {
  const sequence = part.attempt?.sequence ?? 1;
  return {
    version: 3,
    keyspace: 1,
    key: Buffer.from("k"),
    operation: { kind: "put", value: Buffer.from("v"), contentType: "text/plain" },
    ...part,
    attempt: {
      session: testSession,
      sequence,
      lowestUnanswered: Math.min(sequence, 1),
      deadlineMicros: 10 ** 12,
      ...part.attempt,
    },
  };
}

/** Writes, without a sync, the rows that `fill` adds. @returns the result of `fill` */
export function writeRows<T>(engine: Engine, fill: (tx: OverlayBatch) => T): T {
  const tx = new OverlayBatch(engine);
  const result = fill(tx);
  engine.write(tx.batch, { sync: false }, (error) => {
    if (error !== undefined) throw error;
  });
  return result;
}

export class ReplicaFixture {
  readonly engine: Engine;
  readonly clock: Clock = new VirtualClock();
  readonly group: GroupId;
  readonly replica: ReplicaId;
  machine: ShardStateMachine;
  /** Takes effect at the next `reload`. */
  observer: ShardObserver | undefined;
  /** The number of row changes of all entries. */
  rowsWritten = 0;
  /** Of the following entries. Without it, they have the format of cluster versions below 9. */
  steppedS: number | undefined;
  #index = 10;

  constructor(descriptor: ShardDescriptor = testDescriptor, engine: Engine = openMemory(new MemoryDisk())) {
    this.engine = engine;
    this.group = descriptor.id;
    this.replica = descriptor.replicas[0]?.replicaId ?? 1;
    writeRows(engine, initialRows(descriptor));
    this.machine = this.reload();
  }

  /** Replaces the state machine with one loaded from the rows, as after a restart. */
  reload(): ShardStateMachine {
    this.machine = new ShardStateMachine({
      group: this.group,
      replica: this.replica,
      engine: this.engine,
      clock: this.clock,
      ...(this.observer === undefined ? {} : { observer: this.observer }),
    });
    this.machine.load();
    return this.machine;
  }

  /** Loads the state machine of another shard in the same engine. */
  open(group: GroupId, replica: ReplicaId): ShardStateMachine {
    const machine = new ShardStateMachine({ group, replica, engine: this.engine, clock: this.clock });
    machine.load();
    return machine;
  }

  /** Applies one entry with these commands. */
  apply(stampMicros: number, ...commands: readonly (KvCommand | Uint8Array)[]): readonly CommandResult[] {
    return this.applyData(
      encodeAnyEntry({
        stampMicros,
        isBounded: this.steppedS !== undefined,
        steppedS: this.steppedS,
        commands: commands.map((c) => (c instanceof Uint8Array ? c : encodeCommand(c))),
      }),
    );
  }

  applyData(data: Uint8Array): readonly CommandResult[] {
    this.#index += 1;
    return writeRows(this.engine, (tx) => {
      const results = this.machine.apply({ index: this.#index, term: 1, kind: "normal", data }, tx);
      this.machine.checkpoint(tx);
      this.rowsWritten += tx.size;
      return results;
    });
  }

  /** The result of one command in an entry of its own. */
  one(stampMicros: number, command: KvCommand): WriteResponse["result"] | undefined {
    return this.apply(stampMicros, command)[0]?.result;
  }
}
