import {
  type Address,
  addressOf,
  noBytes,
  ProtocolError,
  placementMethods,
  registerReplyCodec,
  registerRequestCodec,
  supportedClusterVersion,
  type VersionedSettings,
} from "#proto";
import { type Cancel, type Clock, type Logger, type Random, type StepLimits, StepTimeout } from "#runtime";
import type { Rpc } from "#transport";
import type { RouteCache } from "./route-cache.ts";

/** Placement forgets a router that misses a few of these intervals. */
const intervalMs = 2_000;
const limits: StepLimits = { name: "the registration", firstMs: 1_000, maxMs: 3_000 };

export interface RegistrationOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly rpc: Pick<Rpc, "call" | "serve">;
  readonly cache: RouteCache;
  /** Called when the cluster settings change. */
  readonly onSettings: (settings: VersionedSettings) => void;
  /** Called on every response (R11). */
  readonly onClusterVersion?: (version: number) => void;
}

/**
 * Periodically registers a stateless router with the placement leader, so that it receives route deltas and
 * settings. Nodes do not register: their reports serve the same purpose.
 */
export class Registration {
  readonly #options: RegistrationOptions;
  readonly #timeout: StepTimeout;
  #settingsVersion = 0;
  #rotation = 0;
  #closed = false;
  #isInFlight = false;
  /** Placement announced an update: register again as soon as the request in flight completes. */
  #again = false;
  #cancel: Cancel = () => {};

  constructor(options: RegistrationOptions) {
    this.#options = options;
    this.#timeout = new StepTimeout(options.clock, limits);
  }

  start(): void {
    this.#options.rpc.serve(placementMethods.nudge, (_from, _body, reply) => {
      reply(noBytes);
      this.#again = true;
      if (!this.#isInFlight) this.#schedule(0);
    });
    this.#register();
  }

  #register(): void {
    if (this.#closed) return;
    this.#again = false;
    const { cache, rpc } = this.#options;
    const to = this.#target();
    if (to === undefined) {
      this.#schedule(this.#tryNextMember());
      return;
    }
    const request = registerRequestCodec.encode({
      routes: cache.version,
      settingsVersion: this.#settingsVersion,
      supports: supportedClusterVersion,
    });
    this.#isInFlight = true;
    const attempt = this.#timeout.begin();
    rpc.call(to, placementMethods.register, request, attempt.limitMs, (result) => {
      this.#isInFlight = false;
      if (this.#closed) return;
      const isAccepted = result.ok && this.#handleResponse(result.body);
      attempt.end(isAccepted);
      this.#schedule(isAccepted ? (this.#again ? 0 : intervalMs) : this.#tryNextMember());
    });
  }

  close(): void {
    this.#closed = true;
    this.#cancel();
  }

  /** @returns whether the placement leader accepted the registration */
  #handleResponse(body: Uint8Array): boolean {
    const { cache, logger, onSettings } = this.#options;
    try {
      const reply = registerReplyCodec.decode(body);
      if (reply.kind === "not_leader") {
        if (reply.leader !== undefined) {
          cache.setPlacementLeader(reply.leader);
          this.#rotation |= 1;
        }
        return false;
      }
      if (reply.settings !== undefined && reply.settings.version > this.#settingsVersion) {
        this.#settingsVersion = reply.settings.version;
        onSettings(reply.settings);
      }
      this.#options.onClusterVersion?.(reply.clusterVersion);
      return true;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      logger.warn({ err: error }, "malformed registration response");
      return false;
    }
  }

  /**
   * Also refreshes the routes, because the cached placement leader or members may be stale.
   * @returns the
   * delay in ms
   */
  #tryNextMember(): number {
    this.#rotation += 1;
    this.#options.cache.refresh();
    return intervalMs / 10;
  }

  #target(): Address | undefined {
    const { cache } = this.#options;
    // Every other attempt goes to a member, in case the presumed leader is down.
    if (cache.placementLeader !== undefined && this.#rotation % 2 === 0) {
      return addressOf(cache.placementLeader);
    }
    const members = cache.placementMembers;
    const node = members[Math.floor(this.#rotation / 2) % Math.max(1, members.length)];
    return node === undefined ? undefined : addressOf(node);
  }

  #schedule(delayMs: number): void {
    const { clock, random } = this.#options;
    this.#cancel();
    this.#cancel = clock.after(delayMs / 2 + random.below(delayMs + 1), () => this.#register());
  }
}
