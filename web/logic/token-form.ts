/**
 * The fields of the forms for stored tokens, as requests.
 * @module
 */
import type { Grant } from "../api/types.ts";
import { isRestrictable } from "./permissions.ts";

/** The text of the fields. An empty one is unlimited. */
export type RateFields = Readonly<Record<"requests" | "bytes", string>>;
export type GrantFields = Required<Grant>;

const units: Readonly<Record<string, number>> = { "": 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 };

/** @returns the rates, with null for no limit, or a message that names the invalid field */
export function ratesOf(
  fields: RateFields,
): Record<"requests_per_s" | "bytes_per_s", number | null> | string {
  const requests = parseRate(fields.requests, /^([1-9]\d{0,12})$/);
  const bytes = parseRate(fields.bytes, /^([1-9]\d{0,12}) ?([KMG]iB)?$/);
  if (requests === undefined) return "Requests per second must be a whole number above 0, or empty";
  if (bytes === undefined) return "Bytes per second must be a size above 0, such as 10 MiB, or empty";
  return { requests_per_s: requests, bytes_per_s: bytes };
}

function parseRate(text: string, pattern: RegExp): number | null | undefined {
  if (text === "") return null;
  const [, digits, unit = ""] = pattern.exec(text.trim()) ?? [];
  return digits === undefined ? undefined : Number(digits) * (units[unit] ?? 1);
}

/** The exact inverse of `ratesOf`, so that saving one rate does not round the other. */
export function rateFieldsOf(token: { requests_per_s?: number; bytes_per_s?: number }): RateFields {
  const { requests_per_s: requests, bytes_per_s: bytes } = token;
  const [unit = "", size = 1] = Object.entries(units).findLast(([, one]) => (bytes ?? 1) % one === 0) ?? [];
  return {
    requests: `${requests ?? ""}`,
    bytes: bytes === undefined ? "" : `${bytes / size} ${unit}`.trim(),
  };
}

/**
 * Only an empty field widens a grant: the server rejects a keyspace of spaces, and a prefix is not trimmed.
 */
export function grantOf({ role, keyspace, prefix }: GrantFields): Grant {
  if (!isRestrictable(role)) return { role };
  return { role, ...(keyspace === "" ? {} : { keyspace }), ...(prefix === "" ? {} : { prefix }) };
}
