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
 * Chooses the offered type to which an `Accept` header gives the highest weight (RFC 9110, 12.5.1). Ties go
 * to the earlier type. Parameters other than `q` are ignored.
 * @returns undefined if no type is acceptable
 */
export function negotiate(accept: string | undefined, offered: readonly string[]): string | undefined {
  if (accept === undefined || accept === "*/*") return offered[0];
  const ranges = accept.split(",").map(readRange);
  let best: string | undefined;
  let bestWeight = 0;
  for (const type of offered) {
    const weight = weightOf(type, ranges);
    if (weight > bestWeight) {
      best = type;
      bestWeight = weight;
    }
  }
  return best;
}

/** The weight that an `Accept-Encoding` header gives to a content coding; 0 if it is not acceptable. */
export function weightOfCoding(acceptEncoding: string, coding: string): number {
  const ranges = acceptEncoding.split(",").map(readRange);
  return (ranges.find(({ type }) => type === coding) ?? ranges.find(({ type }) => type === "*"))?.weight ?? 0;
}

interface Range {
  readonly type: string;
  readonly weight: number;
}

function readRange(text: string): Range {
  const [type = "", ...parameters] = text.split(";").map((part) => part.trim().toLowerCase());
  const q = parameters.find((parameter) => parameter.startsWith("q="));
  const weight = q === undefined ? 1 : Number(q.slice(2));
  return { type, weight: weight >= 0 && weight <= 1 ? weight : 0 };
}

/** The weight of the most specific range that matches the type. */
function weightOf(type: string, ranges: readonly Range[]): number {
  const wider = `${type.slice(0, type.indexOf("/"))}/*`;
  for (const name of [type, wider, "*/*"]) {
    const range = ranges.find((candidate) => candidate.type === name);
    if (range !== undefined) return range.weight;
  }
  return 0;
}
