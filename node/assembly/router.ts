import { joinAsRouter, type RouterWelcome } from "#placement";
import { type Address, addressOf, defaultSettings, type Settings } from "#proto";
import { Registration, type RouteCache, type Router, type Services } from "#router/routing";
import type { Clock, Logger, Random } from "#runtime";
import { JoinExchange, Mesh, Rpc, type TransportLimits, type Wire } from "#transport";
import { ClusterClock } from "../clock/cluster-clock.ts";
import { RouterGuard } from "../recovery/router-guard.ts";
import type { Barrier } from "./barrier.ts";
import { natsNotConnected, routesNotReadyReasons } from "./readiness.ts";
import { assembleRouting } from "./routing.ts";

export interface AssembleRouterOptions {
  readonly cluster: string;
  /** Must be unique among routers. Default: a random name. */
  readonly name?: string;
  readonly wire: Wire;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly transportLimits?: Partial<TransportLimits>;
  /** Called once, after the router has stopped because its cluster was recovered (R43). */
  readonly onFatal?: (error: Error) => void;
}

/**
 * Starts a stateless router. `done` runs when it has joined.
 * @returns a function that cancels the start
 */
export function assembleRouter(
  options: AssembleRouterOptions,
  done: (router: AssembledRouter) => void,
): () => void {
  const { cluster, name, wire, random, logger } = options;
  const self = `x${name ?? random.hex(8)}`;
  const clock = new ClusterClock({ ...options, self, isRouter: true });
  let isStarted = false;
  const joins = new JoinExchange({ clusterName: cluster, self, wire, logger });
  const cancel = joinAsRouter({ joins, clock }, Number.POSITIVE_INFINITY, (welcome) => {
    joins.close();
    if (welcome === undefined) return;
    isStarted = true;
    done(new AssembledRouter({ ...options, clock }, self, welcome));
  });
  return () => {
    cancel();
    joins.close();
    if (!isStarted) clock.close();
  };
}

export class AssembledRouter {
  readonly clock: ClusterClock;
  readonly mesh: Mesh;
  readonly rpc: Rpc;
  readonly routes: RouteCache;
  readonly router: Router;
  readonly services: Services;
  readonly #registration: Registration;
  readonly #barrier: Barrier;
  readonly #guard: RouterGuard;
  #settings: Settings = defaultSettings;
  #clusterVersion: number;
  #stopped = false;

  constructor(
    options: AssembleRouterOptions & { readonly clock: ClusterClock },
    self: Address,
    { clusterId, members, clusterVersion }: RouterWelcome,
  ) {
    const { cluster, wire, clock, random, logger, transportLimits: limits } = options;
    const boot = random.hex(6);
    this.clock = clock;
    this.#clusterVersion = clusterVersion;
    this.mesh = new Mesh({
      clusterName: cluster,
      clusterId,
      self,
      boot,
      wire,
      clock,
      logger,
      ...(limits === undefined ? {} : { limits }),
    });
    this.rpc = new Rpc({ transport: this.mesh, boot, clock, logger });
    const seeds = (): readonly Address[] =>
      [...members, ...this.routes.nodes.map((node) => node.id)].map(addressOf);
    const { mesh, rpc, clusterVersion: version } = this;
    const routing = assembleRouting({
      ...options,
      name: options.name,
      mesh,
      rpc,
      seeds,
      clusterVersion: version,
    });
    this.routes = routing.routes;
    this.router = routing.router;
    this.services = routing.services;
    this.#barrier = routing.barrier;
    this.#registration = new Registration({
      clock,
      random,
      logger,
      rpc: this.rpc,
      cache: this.routes,
      onSettings: ({ values }) => {
        this.#settings = values;
        routing.configure(values);
      },
      onClusterVersion: (version) => {
        this.#clusterVersion = Math.max(this.#clusterVersion, version);
      },
    });
    this.#guard = new RouterGuard({
      cluster,
      clusterId,
      clock,
      logger,
      openJoins: () => new JoinExchange({ clusterName: cluster, self, wire, logger }),
      lastSeenMs: () => Math.max(...seeds().map((node) => this.mesh.lastSeenMs(node) ?? 0)),
      onRecovered: (error) => {
        this.kill();
        options.onFatal?.(error);
      },
    });
    this.mesh.handle("event", (from, body) => this.routes.onEvent(from, body));
    clock.follow(() => ({
      nodes: this.routes.nodes.length,
      hosts: 0,
      skewMsMax: this.#settings.max_clock_skew_ms,
    }));
    this.routes.start();
    this.#registration.start();
    this.#barrier.start();
  }

  /** The version that every node supports. It limits what may be proposed, and never decreases (R11). */
  readonly clusterVersion = (): number => this.#clusterVersion;

  ready(): boolean {
    return this.notReadyReasons().length === 0;
  }

  notReadyReasons(): readonly string[] {
    if (this.#stopped) return ["the router has stopped"];
    if (!this.mesh.connected) return [natsNotConnected];
    const barrier = this.#barrier.reason();
    if (barrier !== undefined) return [barrier];
    if (!this.clock.isCompared) return ["no node has responded to the comparison of clocks"];
    const reasons = [...routesNotReadyReasons(this.routes), ...this.#guard.notReadyReasons()];
    return reasons.length > 0 ? reasons : this.services.tokens.notReadyReasons();
  }

  get settings(): Settings {
    return this.#settings;
  }

  /** Stops the router after its commit steps. The caller closes the wire. */
  stop(done: () => void): void {
    this.router.transactions.sender.drain(() => {
      this.kill();
      done();
    });
  }

  kill(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.clock.close();
    this.#barrier.close();
    this.#guard.close();
    this.#registration.close();
    this.routes.close();
    this.services.close();
    this.router.close();
    this.rpc.close();
    void this.mesh.close();
  }
}
