import { apiSchemas, reservationLimits } from "#proto";
import type { ReserveIntent } from "#router/routing";
import { Problem } from "../api/problem.ts";
import { authorise, authoriseLevel, type Permissions, permissionsWithin } from "../auth/access.ts";
import { isObject, OperationFields } from "./operation-fields.ts";
import { keyspaceIn, within } from "./transaction.ts";

const knownFields = Object.keys(apiSchemas.Reservation.properties);

export interface ReservationBody extends Omit<ReserveIntent, "keyspace" | "timeoutMs"> {
  readonly reads: boolean;
}

/**
 * Parses the body of `POST /v1/reservations`. A reservation delays the writers of its keys, so the token must
 * be allowed to write each.
 * @param own - the keyspace of the path
 * @throws Problem if any part is invalid or not allowed
 */
export function readReservation(value: unknown, own: string, permissions: Permissions): ReservationBody {
  const { keysMax, ttlMsMax } = reservationLimits;
  const fields = new OperationFields(value, knownFields);
  const { id, keys: listed = [] } = isObject(value) ? value : {};
  if (!Array.isArray(listed) || listed.length > keysMax)
    throw new Problem("bad_parameter", `field "keys": must be an array of at most ${keysMax} keys`);
  authoriseLevel(permissions, "write");
  const keys = listed.map((item: unknown, i) =>
    within("keys", i, () => {
      const key = new OperationFields(item, ["key", "keyspace"]).key();
      const keyspace = keyspaceIn(item);
      authorise(permissionsWithin(permissions, keyspace ?? own), "write", key);
      return { key, keyspace };
    }),
  );
  const ttlMs = keys.length > 0 || fields.has("ttl") ? fields.ttlMs() : 0;
  if (ttlMs > ttlMsMax) throw new Problem("bad_parameter", `field "ttl": must be at most ${ttlMsMax}ms`);
  return {
    id: readReservationId(id, 'field "id"'),
    owner: permissions.principal.name,
    keys,
    ttlMs,
    ageMs: fields.has("age_ms") ? fields.integer("age_ms") : 0,
    isExclusive: fields.has("exclusive") && fields.boolean("exclusive"),
    reads: fields.has("read") && fields.boolean("read"),
  };
}

/**
 * The id is the permission to release, so it must be too long to guess.
 * @throws Problem bad_parameter
 */
export function readReservationId(id: unknown, where: string): string {
  if (typeof id === "string" && /^[\w-]{16,64}$/.test(id)) return id;
  throw new Problem("bad_parameter", `${where}: must be 16 to 64 letters, digits, - or _`);
}
