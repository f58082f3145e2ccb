import { Violation } from "../violation.ts";

/** A Consul session. Times are those of the simulation. */
export interface ConsulSession {
  readonly id: string;
  readonly lockDelayMs: number;
  /** The earliest time at which it can have been invalidated, by its TTL or by a request. */
  endsFromMs: number;
}

/** An acknowledged `acquire`. */
export interface Acquisition {
  readonly key: string;
  readonly holder: ConsulSession;
  readonly calledMs: number;
  readonly returnedMs: number;
  /** When the holder sent a `release`, which starts no delay. */
  releasedMs?: number;
}

/**
 * No Consul session acquires a key while another holds it, or within the lock delay after that holder was
 * invalidated (R62).
 * @param clockErrorMs - by how much the wall clocks can shorten a delay
 * @throws Violation
 */
export function checkLockDelays(acquisitions: readonly Acquisition[], clockErrorMs: number): void {
  const freeFromMs = ({ holder, releasedMs = Number.POSITIVE_INFINITY }: Acquisition): number =>
    Math.min(releasedMs, holder.endsFromMs + holder.lockDelayMs - clockErrorMs);
  const mayFollow = (first: Acquisition, second: Acquisition): boolean =>
    second.returnedMs >= Math.max(first.calledMs, freeFromMs(first));
  for (const [i, one] of acquisitions.entries()) {
    for (const other of acquisitions.slice(i + 1)) {
      if (one.key !== other.key || one.holder === other.holder) continue;
      if (mayFollow(one, other) || mayFollow(other, one)) continue;
      const when = (ms: number): string => `${ms.toFixed(1)} ms`;
      throw new Violation(
        "lock delay",
        `${other.holder.id} had acquired ${one.key} by ${when(other.returnedMs)}, but the lock of ` +
          `${one.holder.id} and its delay lasted until ${when(freeFromMs(one))} at least (R62)`,
      );
    }
  }
}
