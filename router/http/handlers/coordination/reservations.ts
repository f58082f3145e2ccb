import type { ReadOutcome } from "#router/routing";
import { requireType } from "../../request/accept.ts";
import { jsonOfBytes } from "../../request/byte-values.ts";
import { rejectConditions } from "../../request/conditions.ts";
import { readRequest } from "../../request/data-request.ts";
import { parseJsonObject } from "../../request/json-body.ts";
import { readReservation } from "../../request/reservation.ts";
import type { Exchange, LongPoll } from "../../server/exchange.ts";
import type { Backend } from "../../server/service.ts";
import { problemOf } from "../failures.ts";
import { resultFields } from "../results.ts";

/** A larger value is left to a GET, whose response counts against the limit on unread ones (R41). */
const valueBytesMax = 16 * 1024;

/**
 * `POST /v1/reservations`: waits for the reservation of a transaction that has conflicted (R89). It can also
 * read the keys, which saves the holder a round trip while all others wait.
 * @throws Problem if the request is invalid
 */
export function serveReservation(exchange: Exchange & LongPoll, body: Uint8Array, backend: Backend): void {
  const { router, cache } = backend;
  const { keyspace, timeoutMs } = readRequest(exchange);
  rejectConditions(exchange.headers);
  requireType(exchange, "application/json");
  const reservation = readReservation(parseJsonObject(exchange, body), keyspace, exchange.permissions);
  const proceed = (): void => reserve(exchange, backend, reservation, keyspace, timeoutMs);
  const unknown = reservation.keys.find((one) => cache.keyspace(one.keyspace ?? keyspace) === undefined);
  if (unknown === undefined) return proceed();
  // The keyspace may be newer than this router's routes. A read waits for them.
  const target = { keyspace: unknown.keyspace ?? keyspace, key: unknown.key };
  router.read({ ...target, consistency: "stale", timeoutMs: timeoutMs / 4 }, (found) =>
    found.kind === "failed" ? exchange.fail(problemOf(found, "")) : proceed(),
  );
}

function reserve(
  exchange: Exchange & LongPoll,
  { router, services }: Backend,
  { reads, ...intent }: ReturnType<typeof readReservation>,
  keyspace: string,
  timeoutMs: number,
): void {
  const { id, keys, ttlMs } = intent;
  const request = { ...intent, keyspace, timeoutMs };
  if (keys.length === 0)
    return services.reservations.reserve(request, (outcome) => exchange.json(200, "", outcome));
  exchange.countOperations(keys.length);
  const free = services.reservations.admit(intent);
  if (typeof free !== "function") return exchange.json(200, "", free);
  // The places outlast a client that disconnects, because its wait and its reads do.
  const respond = (result: object): void => {
    free();
    exchange.json(200, "", result);
  };
  // The wait is no load, so it must not occupy the principal's window or count as its latency (R86).
  exchange.disconnectOnRevocation();
  services.reservations.reserve(request, (outcome) => {
    if (outcome.state !== "granted") return respond(outcome);
    if (exchange.isDisconnected) {
      free();
      return services.reservations.release(id);
    }
    if (!reads) return respond(outcome);
    const results: unknown[] = [];
    let pending = keys.length;
    // The wait has taken up to three quarters of the timeout.
    const read = { consistency: "linearizable", timeoutMs: Math.min(ttlMs, timeoutMs / 4) } as const;
    for (const [i, one] of keys.entries())
      router.read({ ...read, keyspace: one.keyspace ?? keyspace, key: one.key }, (found) => {
        results[i] = resultOf(found);
        pending -= 1;
        if (pending === 0) respond({ ...outcome, results });
      });
  });
}

function resultOf(outcome: ReadOutcome): unknown {
  if (outcome.kind === "failed") return null;
  if (outcome.kind === "found" && outcome.stored.value.length > valueBytesMax) return null;
  return resultFields(outcome, jsonOfBytes);
}
