import type { Router, Services, WatchListener } from "#router/routing";
import type { Front } from "../cluster/endpoint.ts";
import type { ObservedFront } from "./http-server.ts";
import type { UserHistory } from "./user-history.ts";

export interface Observers {
  readonly history: UserHistory;
  /** Responses that a process sends while it is being killed are dropped. */
  readonly isUp: () => boolean;
  /** Called when a response or event leaves the cluster. */
  readonly noteActivity: () => void;
}

const noRecord = (): void => {};

/** Wraps a node's router and services to record users' requests and their responses in the history. */
export function observeFront({ router, services }: Front, observers: Observers): ObservedFront {
  return { router: observeRouter(router, observers), services: observeServices(services, observers) };
}

function recorderOf({ isUp, noteActivity }: Observers) {
  return <T>(note: (outcome: T) => void, done: (outcome: T) => void) =>
    (outcome: T): void => {
      if (!isUp()) return;
      noteActivity();
      note(outcome);
      done(outcome);
    };
}

function observeServices(services: Services, observers: Observers): ObservedFront["services"] {
  const { history } = observers;
  const recording = recorderOf(observers);
  const { leases, reservations } = services;
  return {
    standby: services.standby,
    audit: services.audit,
    accounts: services.accounts,
    cachePeers: services.cachePeers,
    reservations: {
      ...reservations,
      admit: (intent) => reservations.admit(intent),
      reserve: (intent, done) => reservations.reserve(intent, recording(noRecord, done)),
      release: (id) => reservations.release(id),
    },
    leases: {
      stats: leases.stats,
      get pendingCleanups() {
        return leases.pendingCleanups;
      },
      grant: (intent, done) => leases.grant(intent, recording(noRecord, done)),
      renew: (intent, done) => leases.renew(intent, recording(noRecord, done)),
      revoke: (intent, done) => leases.revoke(intent, recording(noRecord, done)),
      find: (intent, done) => leases.find(intent, recording(noRecord, done)),
      show: (intent, done) => leases.show(intent, recording(noRecord, done)),
      list: (intent, done) => leases.list(intent, recording(noRecord, done)),
    },
    undo: (intent, done) => {
      history.undo(intent);
      services.undo(intent, recording(noRecord, done));
    },
  };
}

function observeRouter(router: Router, observers: Observers): ObservedFront["router"] {
  const { history, noteActivity } = observers;
  const recording = recorderOf(observers);
  return {
    get stats() {
      return router.stats;
    },
    get inFlight() {
      return router.inFlight;
    },
    get inFlightBytes() {
      return router.inFlightBytes;
    },
    raiseFloor: router.raiseFloor.bind(router),
    shardOf: router.shardOf.bind(router),
    largeReads: router.largeReads,
    load: router.load,
    // A read of the past does not take effect during its request, so the checker must not see it.
    read: (intent, done) =>
      router.read(intent, recording(intent.at === undefined ? history.read(intent) : noRecord, done)),
    // The checker needs the revision of every write. The HTTP layer still omits the results.
    execute: (intent, done) =>
      router.execute({ ...intent, omitsResults: undefined }, recording(history.txn(intent), done)),
    scan: (intent, done) =>
      router.scan(intent, recording(intent.at === undefined ? history.scan(intent) : noRecord, done)),
    count: (intent, done) => router.count(intent, recording(noRecord, done)),
    versions: (intent, done) => router.versions(intent, recording(noRecord, done)),
    dump: (intent, done) => router.dump(intent, recording(noRecord, done)),
    snapshots: {
      open: (intent, done) => {
        const opened = history.openSnapshot();
        router.snapshots.open(
          intent,
          recording((outcome) => outcome.kind === "opened" && opened(outcome.id), done),
        );
      },
      scopeOf: (id) => router.snapshots.scopeOf(id),
      renew: (intent, done) => router.snapshots.renew(intent, recording(noRecord, done)),
      close: (intent, done) => router.snapshots.close(intent, recording(noRecord, done)),
      closeNamed: (name, request, done) =>
        router.snapshots.closeNamed(name, request, recording(noRecord, done)),
      list: (intent, done) => router.snapshots.list(intent, recording(noRecord, done)),
    },
    purge: (intent, done) => {
      history.purge();
      router.purge(intent, recording(noRecord, done));
    },
    deleteRange: (intent, done) => {
      history.rangeDelete(intent);
      router.deleteRange(intent, recording(noRecord, done));
    },
    admin: (request, timeoutMs, done) => {
      history.admin(request);
      router.admin(request, timeoutMs, recording(noRecord, done));
    },
    watch: (intent, listener) => router.watch(intent, observeListener(listener, noteActivity)),
  };
}

function observeListener(listener: WatchListener, noteActivity: () => void): WatchListener {
  return {
    started: (watch) => listener.started(watch),
    event: (event, token) => {
      noteActivity();
      return listener.event(event, token);
    },
    ended: (...cause) => {
      noteActivity();
      listener.ended(...cause);
    },
  };
}
