import type { Placement } from "#placement";
import { firstLogIndex, firstLogTerm, noBytes } from "#proto";
import type { ConfChange, ConfState, Entry } from "#raft/core";
import type { GroupView } from "#raft/host";
import { invariant } from "#runtime";
import { type Engine, OverlayBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";

type Machine = ReturnType<Placement["createStateMachine"]>;
export type Operation = NonNullable<ReturnType<Machine["state"]["operations"]["get"]>>;
export type Job = NonNullable<ReturnType<Machine["state"]["jobs"]["get"]>>;

/** The committed rows of group 0. Only its leader runs the state machine, which it loads from these rows. */
export class PlacementLog {
  readonly engine: Engine = openMemory(new MemoryDisk());
  /** Called after each entry of commands. */
  onApplied: () => void = () => {};
  /** The running operations and jobs. */
  operations: readonly Operation[] = [];
  jobs: readonly Job[] = [];
  #machine: Machine | undefined;
  #index = firstLogIndex;

  get state(): Machine["state"] {
    return this.#current.state;
  }

  get #current(): Machine {
    invariant(this.#machine !== undefined, "a modelled cluster starts with a placement leader");
    return this.#machine;
  }

  beginTerm(placement: Placement, view: GroupView): void {
    this.#machine = placement.createStateMachine();
    this.#machine.leadershipChanged(view);
  }

  endTerm(): void {
    this.#machine?.closed();
  }

  /** @returns the result of each command */
  apply(commands: readonly Uint8Array[]): ReturnType<Machine["apply"]> {
    const entry = this.#nextEntry(this.#current.encodeEntry(commands));
    const results = this.write((tx) => this.#current.apply(entry, tx));
    this.operations = [...this.state.operations.values()].filter(({ state }) => state === "running");
    this.jobs = [...this.state.jobs.values()].filter(({ state }) => state === "running");
    this.onApplied();
    return results;
  }

  applyConfChange(change: ConfChange, conf: ConfState): void {
    this.write((tx) => this.#current.applyConfChange(this.#nextEntry(noBytes), change, conf, tx));
  }

  write<T>(change: (tx: OverlayBatch) => T): T {
    const tx = new OverlayBatch(this.engine);
    const result = change(tx);
    this.engine.write(tx.batch, { sync: true }, () => {});
    return result;
  }

  #nextEntry(data: Uint8Array): Entry {
    this.#index += 1;
    return { index: this.#index, term: firstLogTerm, kind: "normal", data };
  }
}
