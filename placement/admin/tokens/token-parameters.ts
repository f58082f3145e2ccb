/**
 * Reads the fields of a stored token from an admin request. Each function throws an `AdminError`.
 * @module
 */
import {
  accessLevels,
  isName,
  type StoredToken,
  type TokenGrant,
  tokenLimits,
  whyNotRestrictable,
} from "#proto";
import { AdminError, Parameters } from "../request/parameters.ts";

export function takeDigest(parameters: Parameters): Uint8Array {
  const digest = parameters.take("digest");
  if (digest instanceof Uint8Array && digest.length === 32) return Uint8Array.from(digest);
  throw new AdminError("bad_parameter", "digest: must be a SHA-256");
}

export function takeGrants(parameters: Parameters): TokenGrant[] {
  const { grantsMax, grantBytesMax } = tokenLimits;
  const given = parameters.take("grants");
  if (!Array.isArray(given) || given.length === 0 || given.length > grantsMax)
    throw new AdminError("bad_parameter", `grants: must be a list of 1 to ${grantsMax} grants`);
  const grants = given.map((grant, i) => readGrant(new Parameters({ ...grant }), `grants.${i}`));
  const bytes = Buffer.byteLength(grants.map(({ keyspace = "", prefix = "" }) => keyspace + prefix).join(""));
  if (bytes <= grantBytesMax) return grants;
  const detail = `grants: the keyspace names and prefixes have ${bytes} bytes together; the limit is ${grantBytesMax}`;
  throw new AdminError("bad_parameter", detail);
}

/** As in a token file, a prefix without a keyspace belongs to the keyspace `default`. */
function readGrant(fields: Parameters, where: string): TokenGrant {
  const bad = (why: string): AdminError => new AdminError("bad_parameter", `${where}: ${why}`);
  const role = fields.choice("role", accessLevels);
  const prefix = fields.text("prefix");
  const keyspace = fields.text("keyspace") ?? (prefix === undefined ? undefined : "default");
  fields.end();
  if (role === undefined) throw bad("the role is missing");
  if (keyspace === undefined) return { role };
  const problem = whyNotRestrictable(role);
  if (problem !== undefined) throw bad(problem);
  if (!isName(keyspace)) throw bad("the keyspace is not a valid name");
  if (prefix === undefined) return { role, keyspace };
  if (prefix === "") throw bad("the prefix is empty; omit it to grant all keys");
  if (/[\p{Cc}\p{Cs}\ufffd\u00a0\u200b\ufeff]/u.test(prefix))
    throw bad("the prefix has an invisible character or a no-break space, or is not valid Unicode");
  return { role, keyspace, prefix };
}

/** Applies `ttl`, `requests_per_s` and `bytes_per_s`. The value `false` removes a limit. */
export function withLimits(token: StoredToken, parameters: Parameters, nowMicros: number): StoredToken {
  const take = (name: string, now: number | undefined, read: (one: Parameters) => number | undefined) => {
    const value = parameters.take(name);
    if (value === undefined) return now;
    return value === false ? undefined : read(new Parameters({ [name]: value }));
  };
  const rate = (name: string, now: number | undefined) => take(name, now, (one) => one.integer(name, 1));
  const { expiresMicros: end, requestsPerS: requests, bytesPerS: bytes, ...rest } = token;
  const expiresMicros = take("ttl", end, (one) => nowMicros + 1000 * (one.durationMs("ttl") ?? 0));
  const requestsPerS = rate("requests_per_s", requests);
  const bytesPerS = rate("bytes_per_s", bytes);
  return {
    ...rest,
    ...(expiresMicros === undefined ? {} : { expiresMicros }),
    ...(requestsPerS === undefined ? {} : { requestsPerS }),
    ...(bytesPerS === undefined ? {} : { bytesPerS }),
  };
}
