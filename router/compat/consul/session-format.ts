import { Problem, parseJson } from "#router/http";
import type { GrantIntent, Lease } from "#router/routing";
import { parseGoDurationMs } from "./duration.ts";
import { fieldsOf } from "./operations.ts";
import { checkScopeFields } from "./scope.ts";

/** The attributes of a Consul session, with its names. They are stored with its lease, as JSON. */
export interface ConsulSession {
  readonly Name: string;
  readonly Node: string;
  /** The session's lock delay, in ns. */
  readonly LockDelay: number;
  readonly Behavior: "release" | "delete";
  /** As the client wrote it; empty without a TTL. */
  readonly TTL: string;
}

/** Consul's default and maximum. */
const lockDelayMsDefault = 15_000;
const lockDelayMsMax = 60_000;
const ttlMsMin = 1_000;
const ttlMsMax = 86_400_000;
/** Consul invalidates a session after twice its TTL, and clients such as Patroni rely on that. */
const ttlFactor = 2;
const textLengthMax = 512;
/** The check that Consul gives every session by default. It is accepted, and never fails. */
const nodeCheck = "serfHealth";

/**
 * Parses the body of `PUT /v1/session/create`, which may be empty.
 * @throws Problem bad_request
 */
export function readSession(body: Uint8Array, ownNode: string): Omit<GrantIntent, "timeoutMs"> {
  const value = body.length === 0 ? null : parseJson(body);
  if (typeof value !== "object" || Array.isArray(value)) fail("the body must be a JSON object");
  const fields = fieldsOf(value);
  checkScopeFields(fields);
  const text = (name: string): string => {
    const field = fields.get(name.toLowerCase()) ?? "";
    if (typeof field === "string" && field.length <= textLengthMax) return field;
    return fail(`${name} must be a string of at most ${textLengthMax} characters`);
  };
  for (const name of ["checks", "nodechecks", "servicechecks"]) {
    if ([fields.get(name) ?? []].flat().some((check) => check !== nodeCheck))
      fail("health checks are not supported; give the session a TTL and renew it");
  }
  const behavior = text("Behavior") || "release";
  if (behavior !== "release" && behavior !== "delete") return fail('Behavior must be "release" or "delete"');
  const lockDelayMs = readLockDelayMs(fields.get("lockdelay"));
  const ttlMs = readTtlMs(text("TTL"));
  const session: ConsulSession = {
    Name: text("Name"),
    Node: text("Node") || ownNode,
    LockDelay: Math.round(lockDelayMs * 1e6),
    Behavior: behavior,
    TTL: text("TTL"),
  };
  return { session: JSON.stringify(session), ttlMs, lockDelayMs: Math.ceil(lockDelayMs) };
}

/** @returns the TTL of the lease; undefined if the session has none */
function readTtlMs(text: string): number | undefined {
  const ms = text === "" ? 0 : parseGoDurationMs(text);
  if (ms === 0) return undefined;
  if (ms !== undefined && ms >= ttlMsMin && ms <= ttlMsMax) return Math.ceil(ms * ttlFactor);
  return fail("TTL must be a duration from 1s to 24h");
}

/** As in Consul, a number below 1,000 counts seconds and any other nanoseconds. The delay is capped. */
function readLockDelayMs(field: unknown): number {
  if (field == null) return lockDelayMsDefault;
  const ofNumber = typeof field === "number" ? (field < 1_000 ? field * 1_000 : field / 1e6) : undefined;
  const ms = typeof field === "string" ? parseGoDurationMs(field) : ofNumber;
  if (ms === undefined || ms < 0) return fail("LockDelay must be a duration such as 15s");
  return Math.min(ms, lockDelayMsMax);
}

/** @returns undefined if the lease was not created as a session */
export function sessionOf(lease: Lease | undefined): ConsulSession | undefined {
  return lease?.session === undefined ? undefined : JSON.parse(lease.session);
}

/** A session as Consul's API returns it. */
export function sessionJson(lease: Lease): object {
  const { lease: ID, revision } = lease;
  const checks = { Checks: [], NodeChecks: [], ServiceChecks: null };
  return { ID, ...sessionOf(lease), ...checks, CreateIndex: revision, ModifyIndex: revision };
}

function fail(why: string): never {
  throw new Problem("bad_request", why);
}
