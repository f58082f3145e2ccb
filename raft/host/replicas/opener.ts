import type { GroupId, ReplicaId } from "#proto";
import { Core } from "#raft/core";
import { coreConfig } from "../core-config.ts";
import { Group } from "../group/group.ts";
import { ReadIds } from "../group/reads.ts";
import type { Registry } from "../group/registry.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { CallbackQueue } from "../io/callbacks.ts";
import type { Failover } from "../liveness/failover.ts";
import { LogStore } from "../log/log-store.ts";
import type { HostOptions } from "../options.ts";

interface OpenerParts
  extends Pick<
    HostOptions,
    "engine" | "factory" | "makeCore" | "clock" | "random" | "boot" | "isFirstRun" | "limits" | "timing"
  > {
  readonly registry: Registry;
  readonly scheduler: Scheduler;
  readonly callbacks: CallbackQueue;
  readonly failover: Failover;
}

/** Opens and closes replicas whose state is on disk. */
export class Opener {
  readonly #parts: OpenerParts;
  readonly #readIds: ReadIds;
  #startedMs = 0;

  constructor(parts: OpenerParts) {
    this.#parts = parts;
    this.#readIds = new ReadIds(parts.boot);
  }

  /**
   * Records the host's start time. No replica votes for an election timeout after it, because an earlier
   * process of the node may have renewed a lease (R17).
   */
  start(): void {
    const { clock, isFirstRun } = this.#parts;
    this.#startedMs = isFirstRun === true ? Number.NEGATIVE_INFINITY : clock.nowMs();
  }

  /**
   * @param replaced - a closed replica of the group. Its responses may have renewed a lease, which binds this
   *   one (R17).
   * @returns undefined if the state machine factory declines the group
   */
  open(id: GroupId, replica: ReplicaId, replaced?: Group): Group | undefined {
    const { engine, factory, makeCore, clock, limits, timing } = this.#parts;
    const { registry, scheduler, callbacks, failover } = this.#parts;
    const machine = factory.make(id, replica);
    if (machine === undefined) return undefined;
    const log = new LogStore(engine, id);
    const config = coreConfig(
      this.#parts,
      replica,
      log,
      Math.max(this.#startedMs, replaced?.core.contactMs ?? this.#startedMs),
    );
    const core = makeCore?.(config, id) ?? new Core(config);
    const group = new Group({
      group: id,
      replica,
      core,
      log,
      machine,
      callbacks,
      readIds: this.#readIds,
      readRetryMs: timing.readRetryMs,
      entryBytesMax: limits.maxEntryBytes,
      nowMs: clock.nowMs(),
    });
    machine.load();
    registry.add(group);
    scheduler.open(group);
    const { voters, outgoing } = group.conf;
    // A sole voter need not wait for an election timeout.
    if (voters.length === 1 && voters[0] === replica && outgoing.length === 0) {
      failover.campaignLater(group, 0);
    }
    return group;
  }

  /** Unregisters the replica. The caller must still fail its pending requests. */
  close(group: Group): void {
    group.close();
    this.#parts.registry.remove(group);
    this.#parts.scheduler.close(group);
  }
}
