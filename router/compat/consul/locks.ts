import { consulKeyspace as keyspace, latin1Of, systemKeyspace } from "#proto";
import { lockDelayKey } from "#router/routing";
import type { CompatRequest } from "../service.ts";
import { type Session, sessionOf } from "./session-format.ts";
import { findSession } from "./sessions.ts";
import type { ConsulOperation, LockFacts } from "./txn-builder.ts";

/**
 * Reads what the `lock` operations depend on, besides their keys. Call it after the keys were read: a key is released and
 * its delay starts in one transaction, so a key that was seen free cannot hide a delay.
 * @throws Problem
 */
export async function lockFactsFor(
  request: CompatRequest,
  operations: readonly ConsulOperation[],
): Promise<LockFacts> {
  const locks = operations.flatMap((operation) => (operation.verb === "lock" ? [operation] : []));
  const behaviors = new Map<string, Session["Behavior"]>();
  const delayed = new Set<string>();
  await Promise.all([
    ...[...new Set(locks.map(({ session }) => session))].map(async (id) => {
      const session = sessionOf(await findSession(request, id));
      if (session !== undefined) behaviors.set(id, session.Behavior);
    }),
    ...locks.map(async ({ key }) => {
      const delay = { keyspace: systemKeyspace, key: lockDelayKey({ keyspace, key }) };
      const { kind } = await request.calls.read({ ...delay, consistency: "linearizable" });
      if (kind === "found") delayed.add(latin1Of(key));
    }),
  ]);
  return { behaviors, delayed };
}
