import type { ReplicaId } from "#proto";
import { AskedCompactions } from "./compaction/manual-compactions.ts";
import type { Group } from "./group/group.ts";
import { Registry } from "./group/registry.ts";
import { Agenda } from "./group/scheduler.ts";
import { Answers } from "./io/callbacks.ts";
import { FailStop } from "./io/fail-stop.ts";
import { Outbox } from "./io/outbox.ts";
import { Writer } from "./io/writer.ts";
import { Failover } from "./liveness/failover.ts";
import { Health } from "./liveness/health.ts";
import { Heartbeats } from "./liveness/heartbeats.ts";
import { Liveness } from "./liveness/liveness.ts";
import { Quiescing } from "./liveness/quiescing.ts";
import { ConfChanges } from "./membership/conf-changes.ts";
import { GroupRoom } from "./membership/disk-space.ts";
import { HandOver } from "./membership/leader-transfer.ts";
import { RemovedMembers } from "./membership/removed-members.ts";
import type { HostOptions, HostStats } from "./options.ts";
import { Creations } from "./replicas/creation.ts";
import { MergeTakeover } from "./replicas/merge-takeover.ts";
import { Opener } from "./replicas/opener.ts";
import { Leftovers } from "./replicas/orphaned-ranges.ts";
import { Clearing } from "./replicas/range-cleaner.ts";
import { Removals } from "./replicas/removal.ts";
import { Replicas } from "./replicas/replicas.ts";
import { SplitChildren } from "./replicas/split-children.ts";
import { Installs } from "./snapshots/install.ts";
import { SnapshotReceiver } from "./snapshots/receive.ts";
import { SnapshotSender } from "./snapshots/send.ts";
import { SplitPatience } from "./snapshots/split-grace.ts";
import { Applier } from "./turn/apply.ts";
import { Inbox } from "./turn/inbox.ts";
import { TurnLoop } from "./turn/loop.ts";
import { Ticks } from "./turn/ticks.ts";

/** The components that `Host` calls directly. */
export interface HostParts {
  readonly stats: HostStats;
  readonly failStop: FailStop;
  readonly agenda: Agenda;
  readonly answers: Answers;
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
  readonly heartbeats: Heartbeats;
  readonly health: Health;
  readonly handOver: HandOver;
  readonly room: GroupRoom;
  readonly compactions: AskedCompactions;
}

/**
 * Creates and connects the components of a host. A component that depends on one created later receives a closure,
 * which is never called before all components exist.
 */
export function makeParts(options: HostOptions): HostParts {
  const { transport, clock, logger, timing } = options;
  const stats = noStats();
  const failStop = new FailStop(logger, options.onFatal, () => ticks.stop());
  const answers = new Answers(failStop);
  const agenda = new Agenda(
    clock,
    () => turns.schedule(),
    () => turns.scheduleWrites(),
  );
  const registry = new Registry();
  const writer = new Writer({ ...options, failStop, stats });
  const outbox = new Outbox(transport, (group, { to }) => {
    registry.get(group)?.core.step({ kind: "reportUnreachable", id: to });
  });
  const liveness = new Liveness(clock, transport, timing);
  const health = new Health({ ...options, writer, liveness });
  const base = { ...options, stats, failStop, answers, agenda, registry, writer, outbox, liveness, health };

  const failover = new Failover(base);
  const heartbeats = new Heartbeats({ ...base, failover });
  const quiescing = new Quiescing(base);

  const handOver = new HandOver({ ...base, failover });
  const room = new GroupRoom({ ...base, handOver });
  const removed = new RemovedMembers(outbox, clock);
  const confChanges = new ConfChanges({ ...base, handOver, removed });
  const compactions = new AskedCompactions(base);

  const finished = (group: Group, to: ReplicaId, ok: boolean): void => {
    if (group.closed || failStop.stopped) return;
    group.core.step({ kind: "reportSnapshot", id: to, ok });
    agenda.work(group);
  };
  const resumed = (): void => failStop.guarded(() => sender.goOn());
  const sender = new SnapshotSender({ ...base, finished, resumed });
  const isTaken: Replicas["isTaken"] = (...question) => replicas.isTaken(...question);
  const receiver = new SnapshotReceiver({ ...base, isTaken });
  const installs = new Installs(base);
  const patience = new SplitPatience({ ...base, finished: (group, to) => finished(group, to, false) });

  const release = (group: Group): void => {
    sender.abort(group);
    receiver.forget(group.group);
    group.abandon("no_replica");
    group.machine.closed();
  };
  const opener = new Opener({ ...base, failover });
  const clearing = new Clearing(base);
  const removals = new Removals({ ...base, clearing });
  const leftovers = new Leftovers(options.engine, clearing);
  const creations = new Creations({ ...base, opener, removals });
  const replicas = new Replicas({ ...base, opener, creations, removals, leftovers, release });
  const opened = (group: Group): void => {
    patience.expect(group);
    inbox.onSplitChild(group);
  };
  const children = new SplitChildren({ ...base, opener, leftovers, failover, opened });
  const apply: Applier["applyEntries"] = (...what) => applier.applyEntries(...what);
  const takeover = new MergeTakeover({ ...base, opener, removals, installs, apply, release });

  const applier = new Applier({ ...base, confChanges, children, takeover });
  const parts = {
    ...base,
    failover,
    heartbeats,
    quiescing,
    handOver,
    room,
    removed,
    confChanges,
    compactions,
  };
  const streams = { sender, receiver, installs, patience };
  const inbox = new Inbox({ ...parts, ...streams, replicas });
  const ticks = new Ticks({ ...parts, ...streams });
  const life = { inbox, ticks, creations, removals, children, takeover, applier };
  const turns = new TurnLoop({ ...parts, ...streams, ...life });
  return { ...parts, ...streams, ...life, opener, replicas };
}

function noStats(): HostStats {
  return {
    turns: 0,
    syncedTurns: 0,
    entriesAppended: 0,
    entriesApplied: 0,
    commandsProposed: 0,
    electionsWon: 0,
    snapshotsInstalled: 0,
    snapshotBytesSent: 0,
    snapshotBytesReceived: 0,
    messagesToUnknown: 0,
    messagesRefused: 0,
  };
}
