import Negotiator from "negotiator";
import { Problem } from "../api/problem.ts";
import type { Exchange } from "../server/exchange.ts";

/**
 * Chooses the response's media type by the request's `Accept` header.
 * @param offered - in order of preference
 * @throws Problem not_acceptable
 */
export function requireType({ headers }: Exchange, ...offered: readonly string[]): string {
  const type = negotiate(headers.accept, offered);
  if (type !== undefined) return type;
  throw new Problem("not_acceptable", `this resource is only available as ${offered.join(" or ")}`);
}

/**
 * Chooses the offered type that an `Accept` header prefers (RFC 9110, 12.5.1).
 * @returns undefined if no type is acceptable
 */
export function negotiate(accept: string | undefined, offered: readonly string[]): string | undefined {
  if (accept === undefined || accept === "*/*") return offered[0];
  if (offered.includes(accept)) return accept;
  // No offered type has parameters, so `application/json; charset=utf-8` would match none.
  const withoutParameters = accept.replace(/;(?!\s*q=)[^;,]*/gi, "");
  return new Negotiator({ headers: { accept: withoutParameters } }).mediaType([...offered]);
}

/** The content codings that the request's `Accept-Encoding` header permits. */
export function acceptedCodings({ headers }: Exchange, offered: readonly string[]): string[] {
  return new Negotiator({ headers }).encodings([...offered]);
}
