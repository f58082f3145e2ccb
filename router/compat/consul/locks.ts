import { consulKeyspace as keyspace, latin1Of, systemKeyspace } from "#proto";
import { lockDelayKey } from "#router/routing";
import type { CompatRequest } from "../service.ts";
import { type ConsulSession, sessionOf } from "./session-format.ts";
import { findLease } from "./sessions.ts";
import type { ConsulOperation, LockFacts } from "./txn-builder.ts";

/**
 * Reads what the operations on locks depend on, besides their keys. Call it after the keys were read. A key
 * is released and its delay starts in one transaction, so a key that was seen free cannot hide a delay. And
 * an ended session never comes back (R61), so one that is live now was live when its key was read.
 * @throws Problem
 */
export async function lockFactsFor(
  request: CompatRequest,
  operations: readonly ConsulOperation[],
): Promise<LockFacts> {
  const locks = operations.flatMap((operation) => (operation.verb === "lock" ? [operation] : []));
  const ids = new Set(operations.flatMap((operation) => ("session" in operation ? [operation.session] : [])));
  const live = new Set<string>();
  const behaviors = new Map<string, ConsulSession["Behavior"]>();
  const delayed = new Set<string>();
  await Promise.all([
    ...[...ids].map(async (id) => {
      const lease = await findLease(request, id);
      if (lease !== undefined) live.add(id);
      const session = sessionOf(lease);
      if (session !== undefined) behaviors.set(id, session.Behavior);
    }),
    ...locks.map(async ({ key }) => {
      const delay = { keyspace: systemKeyspace, key: lockDelayKey({ keyspace, key }) };
      const { kind } = await request.calls.read({ ...delay, consistency: "linearizable" });
      if (kind === "found") delayed.add(latin1Of(key));
    }),
  ]);
  return { live, behaviors, delayed };
}
