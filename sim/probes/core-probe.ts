import type { GroupId } from "#proto";
import type { ConfChange, ConfState, Core, CoreConfig, Input, Message, Ready, StepResult } from "#raft/core";
import { entryOf } from "../checker/entry-of.ts";
import { IndexOrder } from "../checker/invariants/index-order.ts";
import { checkConfChange } from "../checker/invariants/membership.ts";
import type { Monitor } from "./monitor.ts";

export type CoreClass = new (config: CoreConfig) => Core;

type ProbedClass = new (config: CoreConfig, group: GroupId, disk: string, monitor: Monitor) => Core;

/** All cores share a class, so that the code that uses them sees one hidden class. */
const probedClasses = new Map<CoreClass, ProbedClass>();

/** Returns the subclass of `Base` that checks the invariants at every step. */
export function probedCore(Base: CoreClass): ProbedClass {
  return entryOf(probedClasses, Base, () => withProbe(Base));
}

/** A violation is thrown out of the host's turn. */
function withProbe(Base: CoreClass): ProbedClass {
  return class ProbedCore extends Base {
    readonly #probe: CoreProbe;

    constructor(config: CoreConfig, group: GroupId, disk: string, monitor: Monitor) {
      super(config);
      this.#probe = new CoreProbe(this, config, group, disk, monitor);
    }

    override step(input: Input): StepResult {
      if (input.kind === "message") this.#probe.onMessage(input.message);
      if (input.kind === "readIndex") this.#probe.onRead(input.context);
      const result = super.step(input);
      this.#probe.afterStep();
      return result;
    }

    override takeReady(): Ready {
      const ready = super.takeReady();
      this.#probe.onReady(ready);
      return ready;
    }

    override applyConfChange(change: ConfChange): ConfState {
      const before = this.conf;
      const after = super.applyConfChange(change);
      this.#probe.onConfChange(before, after);
      return after;
    }
  };
}

/** Observes one Raft core and feeds the invariant checks. */
class CoreProbe {
  readonly #core: Core;
  readonly #config: CoreConfig;
  readonly #group: GroupId;
  readonly #disk: string;
  readonly #monitor: Monitor;
  readonly #order = new IndexOrder();
  /** The lowest right index of each read in flight, by its id. */
  readonly #readFloors = new Map<string, number>();
  #ledTerm = 0;
  #commit: number;
  /** The last index that the host was given to apply. */
  #applied: number;

  constructor(core: Core, config: CoreConfig, group: GroupId, disk: string, monitor: Monitor) {
    this.#core = core;
    this.#config = config;
    this.#group = group;
    this.#disk = disk;
    this.#monitor = monitor;
    this.#commit = core.commit;
    this.#applied = config.applied;
    const { hardState } = config.storage.initialState();
    monitor.check(() => {
      monitor.durability.opened(group, config.id, disk);
      monitor.durability.recovered(group, config.id, hardState, config.applied);
      this.#checkRecoveredLog();
    });
  }

  /** A log recovered at start-up must satisfy log matching too. */
  #checkRecoveredLog(): void {
    const { storage } = this.#config;
    const first = storage.firstIndex();
    const last = storage.lastIndex();
    const entries = first > last ? [] : (storage.entries(first, last + 1, Number.MAX_SAFE_INTEGER) ?? []);
    this.#monitor.logs.appended(this.#group, entries, storage.term(first - 1));
  }

  onReady(ready: Ready): void {
    const group = this.#group;
    const { committed, logs, reads, splits } = this.#monitor;
    const { id, storage } = this.#config;
    this.#monitor.check(() => {
      if (ready.snapshot !== undefined)
        splits.logReplaced(group, id, this.#applied, (index) => storage.term(index));
      this.#applied = ready.committed.at(-1)?.index ?? ready.snapshot?.index ?? this.#applied;
      const [first] = ready.append;
      if (first !== undefined) logs.appended(group, ready.append, this.#termBefore(first.index, ready));
      committed.committed(group, ready.committed);
      for (const { context, index } of ready.readStates) {
        reads.confirmed(group, index, this.#readFloors.get(context) ?? 0);
        this.#readFloors.delete(context);
      }
    });
  }

  onRead(context: string): void {
    this.#readFloors.set(context, this.#monitor.reads.floorOf(this.#group));
  }

  #termBefore(index: number, { snapshot }: Ready): number | undefined {
    return snapshot?.index === index - 1 ? snapshot.term : this.#config.storage.term(index - 1);
  }

  /** Checks that an acknowledgement or vote is durable on its sender's disk. */
  onMessage(message: Message): void {
    if (message.reject === true) return;
    const { durability } = this.#monitor;
    const { from, term } = message;
    if (message.kind === "appendResponse") {
      this.#monitor.check(() => durability.acknowledged(this.#group, from, message.index ?? 0, undefined));
    } else if (message.kind === "voteResponse") {
      this.#monitor.check(() => durability.voted(this.#group, from, term, this.#core.id));
    }
  }

  afterStep(): void {
    const { term, applied, commit, lastIndex, role, conf } = this.#core;
    const monitor = this.#monitor;
    monitor.check(() => this.#order.observe(this.#group, { term, applied, commit, lastIndex }));
    const moved = commit > this.#commit;
    this.#commit = commit;
    if (moved) monitor.splits.committed(this.#group, commit);
    if (moved) monitor.reads.committed(this.#group, commit);
    if (role !== "leader") return;
    if (this.#ledTerm !== term) this.#elected(term);
    else if (moved) monitor.check(() => monitor.durability.commitMoved(this.#group, commit, term, conf));
  }

  onConfChange(before: ConfState, after: ConfState): void {
    if (this.#core.role !== "leader") return;
    const group = this.#group;
    const monitor = this.#monitor;
    monitor.check(() => checkConfChange(group, before, after, (id) => monitor.hasState(group, id)));
    monitor.check(() => monitor.splits.confChanged(group, after));
  }

  #elected(term: number): void {
    this.#ledTerm = term;
    const group = this.#group;
    const { storage, id } = this.#config;
    const monitor = this.#monitor;
    monitor.check(() => {
      monitor.leaders.leads(group, term, id);
      monitor.leases.elected(group, term);
      const termAt = (index: number): number | undefined => storage.term(index);
      monitor.committed.elected(group, term, storage.firstIndex(), storage.lastIndex(), termAt);
    });
    monitor.elected(group, term, id, this.#disk);
  }
}
