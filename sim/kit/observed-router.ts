import type { Router } from "#router/routing";
import type { ObservedRouter } from "./http-server.ts";
import type { UserHistory } from "./user-history.ts";

export interface Observers {
  readonly history: UserHistory;
  /** What a process says while it is being killed, nobody hears. */
  readonly isUp: () => boolean;
  /** Something leaves the cluster. */
  readonly stir: () => void;
}

/** A node's router, with everything noted that users ask of it and are told. */
export function observed(router: Router, { history, isUp, stir }: Observers): ObservedRouter {
  const heard =
    <T>(note: (outcome: T) => void, done: (outcome: T) => void) =>
    (outcome: T): void => {
      if (!isUp()) return;
      stir();
      note(outcome);
      done(outcome);
    };
  const unnoted = (): void => {};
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
    read: (intent, done) => router.read(intent, heard(history.read(intent), done)),
    execute: (intent, done) => router.execute(intent, heard(history.program(intent), done)),
    scan: (intent, done) => router.scan(intent, heard(history.scan(intent), done)),
    view: (intent, done) => router.view(intent, heard(unnoted, done)),
    deleteRange: (intent, done) => {
      history.rangeDelete(intent);
      router.deleteRange(intent, heard(unnoted, done));
    },
    admin: (request, timeoutMs, done) => {
      history.admin(request);
      router.admin(request, timeoutMs, heard(unnoted, done));
    },
    watch: (intent, listener) => {
      router.watch(intent, {
        begun: (watch) => listener.begun(watch),
        event: (event, token) => {
          stir();
          return listener.event(event, token);
        },
        ended: (code, detail) => {
          stir();
          listener.ended(code, detail);
        },
      });
    },
  };
}
