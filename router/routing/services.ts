import { reservationMethods, type Settings, sharedCacheMethod } from "#proto";
import type { Rpc } from "#transport";
import { AuditLog } from "./access/audit/audit-log.ts";
import { Accounts } from "./access/tenants/accounts.ts";
import { RateLimits } from "./access/tenants/rate-limits.ts";
import { Sharing } from "./access/tenants/sharing.ts";
import { TokenSync } from "./access/tokens/token-sync.ts";
import { fenceFailure } from "./core/admission/standby-gate.ts";
import { run } from "./core/procedure.ts";
import { encodedIn } from "./core/routes/route-map.ts";
import type { Router } from "./router.ts";
import type { LeaseBackend } from "./services/leases/calls.ts";
import { Leases } from "./services/leases/leases.ts";
import { Reservations } from "./services/reservations/reservations.ts";
import { CachePeers } from "./services/shared-cache/cache-peers.ts";
import { Standby } from "./services/standby/standby.ts";
import type { UndoIntent, UndoOutcome } from "./services/undo/types.ts";
import { Undo, type UndoBackend } from "./services/undo/undo.ts";

export interface ServicesOptions {
  /** Names this process in audit records. Default: `router`. */
  readonly name?: string | undefined;
  readonly rpc: Pick<Rpc, "call" | "serve">;
}

/**
 * What a process builds on its router: the parts of `services/` and `access/`. The assembly of a node or
 * stateless router creates them once, before the router receives a request.
 */
export class Services {
  readonly leases: Leases;
  readonly standby: Standby;
  readonly reservations: Reservations;
  readonly cachePeers: CachePeers;
  /** The listeners admit each request of a client here, before they call the router. */
  readonly accounts: Accounts;
  readonly rates: RateLimits;
  readonly tokens: TokenSync;
  readonly audit: AuditLog;
  readonly #router: Router;
  #isSharingEnabled = true;

  constructor(router: Router, { name = "router", rpc }: ServicesOptions) {
    const { context } = router;
    const { clock, random, logger, cache, self } = context;
    const backend = backendOf(router);
    this.#router = router;

    this.leases = new Leases({ ...backend, random, cache });
    router.setAttacher((intent, done) => this.leases.attach(intent, done));
    const interruptWatches = (detail: string): void => router.interruptWatches(detail);
    this.standby = new Standby({ ...backend, random, cache, interruptWatches });
    this.reservations = new Reservations(context);
    rpc.serve(reservationMethods.exclude, this.reservations.exclusions.serve);
    this.cachePeers = new CachePeers(context);
    rpc.serve(sharedCacheMethod, this.cachePeers.serve);

    const sharing = new Sharing(clock, context.inFlight, () => this.#isSharingEnabled);
    this.accounts = new Accounts(sharing, random.fork("clients"), cache);
    this.rates = new RateLimits(this.accounts, { clock, rpc, cache });
    this.tokens = new TokenSync({ clock, logger, rpc, cache, rates: this.rates, self });
    this.audit = new AuditLog({ server: name, clock, random, logger, admin: backend.admin });
  }

  /** Applies the cluster's settings. */
  configure(settings: Settings): void {
    this.#isSharingEnabled = settings.sharing_enabled;
    this.leases.limit.configure(settings);
  }

  /** Reverts selected changes by conditional writes (R78). `rest` says where the next page continues. */
  undo(intent: UndoIntent, done: (outcome: UndoOutcome) => void): void {
    const router = this.#router;
    const { context } = router;
    const fenced = intent.isDryRun ? undefined : fenceFailure(context.cache);
    if (fenced !== undefined) return done(fenced);
    const backend: UndoBackend = {
      read: (...request) => router.read(...request),
      versions: (...request) => router.versions(...request),
      execute: (write, executed) => {
        const failure = fenceFailure(context.cache);
        if (failure === undefined) router.execute(write, executed);
        else executed(failure);
      },
      leases: this.leases,
    };
    run(new Undo(backend, context, intent).run(), done);
  }

  /** Call before `Router.close`, so that no service retries the requests that it fails. */
  close(): void {
    // The services release the requests that they hold back, and those must not be sent.
    this.#router.stopAdmitting();
    this.tokens.close();
    this.audit.close();
    this.leases.reaper.close();
    this.standby.close();
    this.rates.close();
    this.accounts.sharing?.close();
    this.reservations.exclusions.close();
  }
}

function backendOf(router: Router): LeaseBackend {
  const { clock, cache } = router.context;
  return {
    clock,
    execute: (intent, done) => router.executeAsIs(intent, done),
    read: (intent, done) => router.read(intent, done),
    scan: (intent, done) => router.scan(intent, done),
    admin: (...request) => router.admin(...request),
    shardOf: ({ keyspace, key }) => {
      const routes = cache.keyspace(keyspace);
      return `${keyspace}/${routes && cache.lookup(routes, encodedIn(routes, key))?.shard.id}`;
    },
  };
}
