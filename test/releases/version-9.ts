/** What the recording `version-9.tar.gz` holds, and what its recorder and its test share. @module */
import type { Kvorum } from "#client";

export interface Version9 {
  /** Wall clock after the recording, ms. */
  readonly recordedAtMs: number;
  /** The session after each of its changes. */
  readonly sessions: readonly PastSession[];
  /** The counter in the keyspace `stepped`, which was incremented while the clock was a month ahead. */
  readonly count: number;
}

export interface PastSession {
  readonly at: number;
  readonly entry: unknown;
}

export const sessionKey = "sessions/ada";
export const historyMs: number = 6 * 3_600_000;

export async function readSession(kv: Kvorum, at: number): Promise<PastSession> {
  const entry = await kv.get(sessionKey, { at });
  return { at, entry: JSON.parse(JSON.stringify(entry)) };
}

/** Renews the session, and reads it at the time of that renewal. */
export async function renewSession(kv: Kvorum, ttl: number): Promise<PastSession> {
  await kv.touch(sessionKey, ttl);
  const { revision } = await kv.put("time", "");
  return readSession(kv, revision);
}
