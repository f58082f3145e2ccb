import type { GroupId } from "#proto";
import type { Batch, Engine } from "#storage";
import type { Registry } from "../group/registry.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { CallbackQueue } from "../io/callbacks.ts";
import type { ReplicaInit } from "../types.ts";
import type { Opener } from "./opener.ts";
import { blockingRecord } from "./records.ts";
import type { Removals } from "./removal.ts";
import { writeInitialReplica } from "./stored.ts";

export interface Creation {
  readonly init: ReplicaInit;
  readonly done: (result: "created" | "exists" | "destroyed") => void;
}

interface CreationsParts {
  readonly engine: Engine;
  readonly registry: Registry;
  readonly opener: Opener;
  readonly removals: Removals;
  readonly scheduler: Scheduler;
  readonly callbacks: CallbackQueue;
}

/**
 * Creates the initial replicas of new groups at placement's request. Each is synced before it is acknowledged
 * (R5).
 */
export class Creations {
  readonly #parts: CreationsParts;
  #unwritten: Creation[] = [];
  /** Groups that were requested but are not open yet, with the callbacks to run afterwards. */
  readonly #pending: Map<GroupId, (() => void)[]> = new Map();

  constructor(parts: CreationsParts) {
    this.#parts = parts;
  }

  get anyUnwritten(): boolean {
    return this.#unwritten.length > 0;
  }

  isPending(group: GroupId): boolean {
    return this.#pending.has(group);
  }

  /** Runs `then` after the pending creation of `group` completes. */
  whenDone(group: GroupId, then: () => void): void {
    this.#pending.get(group)?.push(then);
  }

  begin(creation: Creation): void {
    const { group } = creation.init;
    if (this.#pending.has(group)) {
      // The earlier request wins; this one will then find an existing replica.
      this.whenDone(group, () => this.begin(creation));
      return;
    }
    this.#pending.set(group, []);
    // Wait until a removed replica's rows are deleted, or the new replica would inherit its log and vote.
    this.#parts.removals.whenCleared(group, () => {
      this.#unwritten.push(creation);
      this.#parts.scheduler.schedule();
    });
  }

  /** Adds the initial states to the turn's batch, which must be synced if any are returned. */
  collect(batch: Batch): readonly Creation[] {
    const creations = this.#unwritten;
    this.#unwritten = [];
    return creations.filter((creation) => this.#writeFirst(creation, batch));
  }

  #writeFirst({ init, done }: Creation, batch: Batch): boolean {
    const { group, replica } = init;
    const record = blockingRecord(this.#parts.engine, group, replica);
    if (this.#parts.registry.has(group) || record !== undefined) {
      this.#parts.callbacks.add(() => done(record?.state === "destroyed" ? "destroyed" : "exists"));
      this.#end(group);
      return false;
    }
    writeInitialReplica(this.#parts.engine, batch, init);
    return true;
  }

  /** Opens the replicas once their initial states are durable. */
  written(creations: readonly Creation[]): void {
    for (const { init, done } of creations) {
      const group = this.#parts.opener.open(init.group, init.replica);
      if (group !== undefined) this.#parts.scheduler.enqueue(group);
      this.#parts.callbacks.add(() => done("created"));
      this.#end(init.group);
    }
  }

  #end(group: GroupId): void {
    const waiting = this.#pending.get(group) ?? [];
    this.#pending.delete(group);
    for (const then of waiting) this.#parts.callbacks.add(then);
  }

  /** Called when the host stops. Placement requests the unwritten replicas again. */
  abandon(): void {
    for (const { done } of this.#unwritten) this.#parts.callbacks.add(() => done("exists"));
    this.#unwritten = [];
  }
}
