import { Violation } from "../violation.ts";

/** An acknowledged change of the stored tokens. Times are those of the simulation. */
export interface Acknowledgement {
  readonly atMs: number;
  /** The nodes that the response named as not having confirmed it. */
  readonly unconfirmed: readonly string[];
}

/** The history of one secret. */
export interface Secret {
  readonly token: string;
  readonly digest: Uint8Array;
  created?: Acknowledgement;
  /** The earliest time at which it can have ended, by its TTL or by any request that was sent. */
  endsFromMs: number;
  /** Each says that a process which knows of the change rejects the secret from `byMs` on. */
  readonly ends: (Acknowledgement & { readonly byMs: number })[];
}

/** One run of a node or router, from its start to its end. */
export interface TokenHolder {
  readonly name: string;
  readonly isStateless: boolean;
  readonly startedMs: number;
  /** After a pause, the time by which it has run its overdue timers, and so evaluated expiries. */
  timersDueMs?: number;
  /** The secrets that it has accepted, and those that were missing from its table after that. */
  readonly accepted: Set<Secret>;
  readonly dropped: Set<Secret>;
}

/**
 * A process knows of every change that was acknowledged before its start, and a node also of every change
 * whose response does not name it. It accepts exactly the secrets that those changes leave valid, or none
 * before its first table; and a secret that has left its table never returns (R83).
 * @throws Violation
 */
export function checkVerdict(
  holder: TokenHolder,
  secret: Secret,
  verdict: "accepted" | "expired" | "unknown",
  nowMs: number,
): void {
  const knows = ({ atMs, unconfirmed }: Acknowledgement): boolean =>
    atMs < holder.startedMs || !(holder.isStateless || unconfirmed.includes(holder.name));
  const fail = (what: string): never => {
    throw new Violation("stored tokens", `${holder.name} ${what} (token ${secret.token}, R83)`);
  };
  if (verdict !== "accepted") {
    if (secret.created !== undefined && knows(secret.created) && nowMs < secret.endsFromMs)
      fail("rejects a valid secret");
    if (verdict === "unknown" && holder.accepted.has(secret)) holder.dropped.add(secret);
    return;
  }
  if (holder.dropped.has(secret)) fail("accepts a secret that had left its table");
  const isTimerLate = nowMs < (holder.timersDueMs ?? 0);
  const end = secret.ends.find(
    (one) => knows(one) && nowMs >= one.byMs && !(isTimerLate && one.byMs > one.atMs),
  );
  if (end !== undefined) fail(`accepts a secret that had ended by ${end.byMs.toFixed(1)} ms`);
  holder.accepted.add(secret);
}
