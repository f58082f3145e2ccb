import type { ReplicaId } from "#proto";
import { LagLimits } from "./catch-up/lag-limits.ts";
import { LaggingFollowers } from "./catch-up/lagging-followers.ts";
import { LogRetention } from "./catch-up/log-retention.ts";
import { SnapshotDelays } from "./catch-up/snapshot-delays.ts";
import { ManualCompactions } from "./compaction/manual-compactions.ts";
import type { Group } from "./group/group.ts";
import { Registry } from "./group/registry.ts";
import { Scheduler } from "./group/scheduler.ts";
import { CallbackQueue } from "./io/callbacks.ts";
import { FailStop } from "./io/fail-stop.ts";
import { Outbox } from "./io/outbox.ts";
import { Writer } from "./io/writer.ts";
import { Failover } from "./liveness/failover.ts";
import { Health } from "./liveness/health.ts";
import { Heartbeats } from "./liveness/heartbeats.ts";
import { Liveness } from "./liveness/liveness.ts";
import { Quiescing } from "./liveness/quiescing.ts";
import { ConfChanges } from "./membership/conf-changes.ts";
import { GroupDiskSpace } from "./membership/disk-space.ts";
import { LeaderTransfer } from "./membership/leader-transfer.ts";
import { RemovedMembers } from "./membership/removed-members.ts";
import { type HostOptions, HostStats } from "./options.ts";
import { Creations } from "./replicas/creation.ts";
import { MergeTakeover } from "./replicas/merge-takeover.ts";
import { Opener } from "./replicas/opener.ts";
import { OrphanedRanges } from "./replicas/orphaned-ranges.ts";
import { RangeCleaner } from "./replicas/range-cleaner.ts";
import { Removals } from "./replicas/removal.ts";
import { Replicas } from "./replicas/replicas.ts";
import { SplitChildren } from "./replicas/split-children.ts";
import { Installs } from "./snapshots/install.ts";
import { SnapshotReceiver } from "./snapshots/receive.ts";
import { SnapshotSender } from "./snapshots/send.ts";
import { Applier } from "./turn/apply.ts";
import { Confirmations } from "./turn/confirmations.ts";
import { Deferral } from "./turn/deferral.ts";
import { Dispatcher } from "./turn/dispatcher.ts";
import { Inbox } from "./turn/inbox.ts";
import { TurnLoop } from "./turn/loop.ts";
import { Ticks } from "./turn/ticks.ts";

/** The components that `Host` calls directly. */
export interface HostParts {
  readonly stats: HostStats;
  readonly failStop: FailStop;
  readonly scheduler: Scheduler;
  readonly callbacks: CallbackQueue;
  readonly writer: Writer;
  readonly turns: TurnLoop;
  readonly inbox: Inbox;
  readonly ticks: Ticks;
  readonly registry: Registry;
  readonly opener: Opener;
  readonly creations: Creations;
  readonly replicas: Replicas;
  readonly sender: SnapshotSender;
  readonly installs: Installs;
  readonly liveness: Liveness;
  readonly failover: Failover;
  readonly quiescing: Quiescing;
  readonly heartbeats: Heartbeats;
  readonly health: Health;
  readonly transfers: LeaderTransfer;
  readonly diskSpace: GroupDiskSpace;
  readonly compactions: ManualCompactions;
}

/**
 * Creates and connects the components of a host. A component that depends on one created later receives a
 * closure, which is never called before all components exist.
 */
export function makeParts(options: HostOptions): HostParts {
  const { clock } = options;
  const failStop = new FailStop(options.logger, options.onFatal, () => ticks.stop());
  const scheduler = new Scheduler(
    clock,
    () => turns.schedule(),
    () => confirmations.schedule(),
  );
  const base = { ...options, failStop, scheduler, ...makeSharedParts(options, failStop) };

  const failover = new Failover(base);
  const heartbeats = new Heartbeats({ ...base, failover, retainedLogs: () => retention.announcement });
  const quiescing = new Quiescing({ ...base, failover });

  const transfers = new LeaderTransfer({ ...base, failover });
  const removed = new RemovedMembers(base.outbox, clock);
  const confChanges = new ConfChanges({ ...base, transfers, removed });
  const compactions = new ManualCompactions(base);

  const catchUp = makeCatchUpParts({ ...base, compactions }, (...args) => sender.abort(...args));
  const { finished, snapshotDelays, lagging, retention, lagLimits } = catchUp;
  const resumed = (): void => failStop.guarded(() => sender.resume());
  const sender = new SnapshotSender({ ...base, finished, resumed });
  const isTaken: Replicas["isTaken"] = (...args) => replicas.isTaken(...args);
  const abandon: OrphanedRanges["begin"] = (...args) => orphans.begin(...args);
  const receiver = new SnapshotReceiver({ ...base, isTaken, abandon });
  const installs = new Installs(base);
  const diskSpace = new GroupDiskSpace({ ...base, transfers, lagLimits });

  const release = (group: Group): void => {
    sender.abort(group, "the replica is closed");
    receiver.discard(group.group);
    group.abandon("no_replica");
    group.machine.closed();
  };
  const opener = new Opener({ ...base, failover });
  const cleaner = new RangeCleaner({ ...base, receiver });
  const removals = new Removals({ ...base, cleaner });
  const orphans = new OrphanedRanges(options.engine, cleaner);
  const creations = new Creations({ ...base, opener, removals });
  const replicas = new Replicas({ ...base, opener, creations, removals, orphans, release });
  const opened = (group: Group): void => {
    snapshotDelays.expect(group);
    inbox.onSplitChild(group);
  };
  const children = new SplitChildren({ ...base, opener, orphans, failover, opened });
  const apply: Applier["applyEntries"] = (...args) => applier.applyEntries(...args);
  const takeover = new MergeTakeover({ ...base, opener, removals, installs, apply, release });

  const applier = new Applier({ ...base, confChanges, children, takeover });
  const membership = { transfers, diskSpace, removed, confChanges };
  const deferral = new Deferral({ ...base, quiescing });
  const parts = { ...base, ...membership, failover, heartbeats, quiescing, deferral, compactions };
  const streams = { sender, receiver, installs, snapshotDelays };
  const ticks = new Ticks({ ...parts, ...streams, lagging, retention, lagLimits });
  const inbox = new Inbox({ ...parts, ...streams, replicas, ticks });
  const dispatcher = new Dispatcher({ ...parts, ...streams });
  const confirmations = new Confirmations({ ...parts, dispatcher, ticks });
  const lifecycle = { inbox, ticks, creations, removals, children, takeover, applier };
  const turns = new TurnLoop({ ...parts, ...streams, ...lifecycle, dispatcher });
  return { ...parts, ...streams, ...lifecycle, opener, replicas, turns };
}

type CatchUpBase = HostOptions &
  ReturnType<typeof makeSharedParts> &
  Pick<HostParts, "failStop" | "scheduler" | "compactions">;

/** The components for lagging followers. `abort` ends a snapshot, and `finished` takes its result. */
function makeCatchUpParts(base: CatchUpBase, abort: SnapshotSender["abort"]) {
  const { failStop, scheduler } = base;
  const report = (group: Group, to: ReplicaId, ok: boolean): void => {
    if (group.closed || failStop.stopped) return;
    group.core.step({ kind: "reportSnapshot", id: to, ok });
    scheduler.enqueueWork(group);
  };
  const snapshotDelays = new SnapshotDelays({
    ...base,
    ended: (group, to) => report(group, to, false),
    abort: (group, to) => abort(group, "the follower needs only the log", to),
  });
  const finished = (group: Group, to: ReplicaId, ok: boolean): void => {
    if (!ok) {
      base.stats.snapshotsFailed += 1;
      snapshotDelays.noteFailure(group, to);
    }
    report(group, to, ok);
  };
  const failSnapshot = (group: Group, to: ReplicaId): void => {
    abort(group, "the log is too long", to);
    finished(group, to, false);
  };
  const lagging = new LaggingFollowers(base);
  const retention = new LogRetention({ ...base, lagging, failSnapshot });
  const lagLimits = new LagLimits({ ...base, lagging, retention });
  return { finished, snapshotDelays, lagging, retention, lagLimits };
}

/** The components that most others depend on. */
function makeSharedParts(options: HostOptions, failStop: FailStop) {
  const { transport, clock, timing } = options;
  const stats = new HostStats();
  const registry = new Registry();
  const writer = new Writer({ ...options, failStop, stats });
  const outbox = new Outbox(transport, (group, { to, index = 0 }) => {
    registry.get(group)?.core.step({ kind: "reportUnsent", id: to, index });
  });
  const liveness = new Liveness(options.nodeId, clock, transport, timing);
  const health = new Health({ ...options, writer, liveness });
  return { stats, callbacks: new CallbackQueue(failStop), registry, writer, outbox, liveness, health };
}
