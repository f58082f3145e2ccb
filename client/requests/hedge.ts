import type { Seams } from "../base/seams.ts";
import { type Limit, timedOut } from "../base/within.ts";
import { type Failure, failureOfError } from "./failure.ts";
import type { RetryPlan } from "./retry.ts";

/** The outcome of one attempt. `attempt` is its index, if it was one of several hedged ones. */
export type Tried<T> = ({ readonly result: T } | Failure) & { readonly attempt?: number };

interface Hedge extends Limit {
  readonly index: number;
  readonly startMs: number;
  failure?: Failure;
  tookMs?: number;
}

/**
 * Hedged requests, for example to a load balancer with a hung node behind it. While no attempt has a result,
 * another starts after each step. Earlier ones stay in flight, because the client cannot tell a hung node
 * from a slow call. The first result ends all others. A failure is returned only after all have ended, since
 * any may still be applied (R24). With several addresses, one that fails is followed by the next untried one
 * at once, and one with an attempt in flight is passed over.
 * @param attempt - makes the attempt with this index. It rejects only if the whole call must end.
 * @param onFailure - receives each failure but the returned one, with its attempt's index and duration
 */
export function hedge<T>(
  seams: Pick<Seams, "after" | "nowMs">,
  { addresses, stepMs, endMs }: RetryPlan,
  attempt: (limit: Limit, index: number) => Promise<Tried<T>>,
  onFailure: (failure: Failure, index: number, ms: number) => void,
): Promise<Tried<T>> {
  return new Promise((resolve, reject) => {
    const hedges: Hedge[] = [];
    let cancelStep: (() => void) | undefined;
    let isOver = false;

    const expireAll = (): void => {
      for (const one of hedges) one.expire?.();
    };
    const finish = (winner: Hedge, tried: Tried<T>): void => {
      isOver = true;
      cancelStep?.();
      for (const one of hedges) {
        if (one === winner) continue;
        one.expire?.();
        const tookMs = one.tookMs ?? seams.nowMs() - one.startMs;
        onFailure(one.failure ?? failureOfError(timedOut), one.index, tookMs);
      }
      resolve({ ...tried, attempt: winner.index });
    };
    const onTried = (own: Hedge, tried: Tried<T>): void => {
      if (isOver) return;
      if ("result" in tried) return finish(own, tried);
      own.failure = tried;
      own.tookMs = seams.nowMs() - own.startMs;
      if (!hedges.every(({ failure }) => failure)) {
        if (hedges.length < addresses) step();
        return;
      }
      // A response says more than its absence.
      const chosen = hedges.find(isFinal) ?? hedges.findLast(({ failure }) => failure?.problem) ?? own;
      finish(chosen, chosen.failure ?? tried);
    };
    const nextIndex = (): number => {
      const next = (hedges.at(-1)?.index ?? -1) + 1;
      for (let index = next; index < next + addresses; index++)
        if (hedges.every((one) => one.failure || (index - one.index) % addresses !== 0)) return index;
      return next;
    };
    const start = (): void => {
      const startMs = seams.nowMs();
      const own: Hedge = { index: nextIndex(), startMs, ms: endMs - startMs };
      hedges.push(own);
      attempt(own, own.index).then(
        (tried) => onTried(own, tried),
        (error: unknown) => {
          isOver = true;
          cancelStep?.();
          expireAll();
          reject(error);
        },
      );
      cancelStep = seams.after(stepMs, step);
    };
    const step = (): void => {
      cancelStep?.();
      if (hedges.some(isFinal)) return expireAll();
      // An attempt with so little time would only put the outcome in doubt.
      if (endMs - seams.nowMs() >= stepMs / 2) start();
    };
    start();
  });
}

function isFinal({ failure }: Hedge): boolean {
  return failure?.retryable === false;
}
