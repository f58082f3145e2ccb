import type { Router } from "#router/routing";
import type { Cancel, Clock, Logger } from "#runtime";

const requestTimeoutMs = 5_000;
const retryMs = 1_000;

export interface UndrainParts {
  readonly name: string;
  readonly router: Pick<Router, "admin">;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Ends the drain in which a starting node finds itself (`--undrain`). It retries until placement has a
 * quorum, and then stops permanently, so that a later drain stays in force. A decommission is left alone.
 */
export function undrainAtStart({ name, router, clock, logger }: UndrainParts): Cancel {
  let isCancelled = false;
  let cancelTimer: Cancel = () => {};
  const request = (operation: string, onSuccess: (body: unknown) => void): void =>
    router.admin({ operation, parameters: { name } }, requestTimeoutMs, (outcome) => {
      if (isCancelled) return;
      if (outcome.kind === "ok") onSuccess(outcome.body);
      else cancelTimer = clock.after(retryMs, attempt);
    });
  const attempt = (): void =>
    request("nodes.get", (node) => {
      if ((node as { readonly membership?: string }).membership !== "draining") return;
      request("nodes.undrain", () => logger.info({}, "ended the drain of this node"));
    });
  attempt();
  return () => {
    isCancelled = true;
    cancelTimer();
  };
}
