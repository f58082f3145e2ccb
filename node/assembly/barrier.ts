import { awaitedBuildsText, awaitedQuorumText, barrierText, isBehindBarrier } from "#placement";
import type { RouteNode } from "#proto";
import type { Router } from "#router/routing";
import type { Cancel, Clock, Logger } from "#runtime";

const pollMs = 1_000;
const requestTimeoutMs = 2_000;
/** The interval at which an unchanged reason is repeated in the log. */
const remindMs = 60_000;

export interface BarrierParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly clusterVersion: () => number;
  readonly supports: number | undefined;
  readonly admin: Router["admin"];
  /** The other nodes that this process knows of, and that do not respond. */
  readonly silentNodes: () => readonly RouteNode[];
}

/** The response to `nodes.list`. A leader of an early release omits `supports`. */
interface NodeList {
  readonly items: readonly { readonly name: string; readonly supports?: number }[];
}

/**
 * The upgrade barrier of a node or router (R141). A process starts with the version that it has stored or
 * received at its join, so a cluster that this build can serve needs no quorum of placement to pass it.
 * Behind the barrier, the process asks placement's leader, of any release, which nodes are awaited.
 */
export class Barrier {
  readonly #parts: BarrierParts;
  #awaited = awaitedQuorumText([]);
  #logged = { reason: "", atMs: 0 };
  #isClosed = false;
  #cancel: Cancel = () => {};

  constructor(parts: BarrierParts) {
    this.#parts = parts;
  }

  /** Why the process serves no data; undefined once it knows a version that this build serves. */
  readonly reason = (): string | undefined => {
    const version = this.#parts.clusterVersion();
    return isBehindBarrier(version, this.#parts.supports) ? barrierText(version, this.#awaited) : undefined;
  };

  start(): void {
    if (this.reason() !== undefined) this.#poll();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel();
  }

  #poll(): void {
    const { admin, silentNodes } = this.#parts;
    admin({ operation: "nodes.list", parameters: {} }, requestTimeoutMs, (outcome) => {
      if (this.#isClosed) return;
      if (outcome.kind === "ok") {
        const { items } = outcome.body as NodeList;
        this.#awaited = awaitedBuildsText(items.map(({ name, supports = 1 }) => ({ name, supports })));
      } else this.#awaited = awaitedQuorumText(silentNodes());
      this.#logAndContinue();
    });
  }

  #logAndContinue(): void {
    const { clock, logger } = this.#parts;
    const reason = this.reason();
    if (reason === undefined) return logger.info({}, "the cluster version has risen, so this process serves");
    const atMs = clock.nowMs();
    if (reason !== this.#logged.reason || atMs - this.#logged.atMs >= remindMs) {
      this.#logged = { reason, atMs };
      logger.warn({ reason }, "waiting for the upgrade of all nodes");
    }
    this.#cancel = clock.after(pollMs, () => this.#poll());
  }
}
