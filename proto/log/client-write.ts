/**
 * Identifies a write of a client session (R59, ADR 25). Every attempt of the write carries the same session,
 * sequence number and start time, whichever router receives it.
 */
export interface ClientWrite {
  /** 16 lower-case hex digits, chosen at random by the client. It is a secret: never log or return it. */
  readonly session: string;
  readonly sequence: number;
  /** The session's low watermark: the client never sends a lower sequence number again. */
  readonly lowestUnanswered: number;
  /** When the client started the write, by its estimate of the servers' clock, in ms since 1970. */
  readonly startedMs: number;
}

/**
 * The idempotency key of a write that its session cannot record. It is a UUIDv7 of the start time, so a retry
 * is rejected once the record has expired. Records are stored under it, so it must never change.
 */
export function idempotencyKeyOf({ session, sequence, startedMs }: ClientWrite): string {
  const time = startedMs.toString(16).padStart(12, "0");
  const random = `700${session.slice(0, 1)}-8${session.slice(1, 4)}-${session.slice(4)}`;
  return `${time.slice(0, 8)}-${time.slice(8)}-${random} ${sequence}`;
}
