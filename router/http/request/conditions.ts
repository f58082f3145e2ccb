import type { IncomingHttpHeaders } from "node:http";
import { type Condition, conditionRevisionsMax } from "#proto";
import { Problem } from "../api/problem.ts";

/**
 * Parses `If-Match` and `If-None-Match` (RFC 9110, 13.1): `*`, or a list of quoted revisions. A `W/` prefix
 * is ignored, since revisions are exact. An entity tag that is not a revision is allowed and matches nothing.
 * Revision 0 means "absent", as everywhere in the API.
 * @throws Problem bad_request if a tag is unquoted or the list is malformed
 */
export function parseConditions(headers: IncomingHttpHeaders): Condition | undefined {
  const match = headers["if-match"];
  const noneMatch = headers["if-none-match"];
  if (match === undefined && noneMatch === undefined) return undefined;
  return {
    ...(match === undefined ? {} : { match: parseTags("If-Match", match) }),
    ...(noneMatch === undefined ? {} : { noneMatch: parseTags("If-None-Match", noneMatch) }),
  };
}

/**
 * The condition of a write. An `If-None-Match` without any revision, such as a quoted `*`, would always hold,
 * and so overwrite the key that it was meant to protect.
 * @throws Problem bad_request
 */
export function parseWriteConditions(headers: IncomingHttpHeaders): Condition | undefined {
  const condition = parseConditions(headers);
  if (condition?.noneMatch !== "any" && condition?.noneMatch?.length === 0)
    throw new Problem("bad_request", "If-None-Match of a write must be * without quotes, or list a revision");
  return condition;
}

/**
 * Rejects conditional headers on a request that would not evaluate them.
 * @param more - further headers to reject, in lower case
 * @throws Problem bad_parameter
 */
export function rejectConditions(headers: IncomingHttpHeaders, ...more: readonly string[]): void {
  for (const name of ["if-match", "if-none-match", ...more])
    if (headers[name] !== undefined)
      throw new Problem("bad_parameter", `header ${name}: only allowed on single-key requests`);
}

const tag = /[ \t]*(?:W\/)?"([\x21\x23-\x7e\x80-\xff]*)"[ \t]*(,|$)/y;

function parseTags(header: string, text: string): "any" | number[] {
  if (text.trim() === "*") return "any";
  const revisions: number[] = [];
  tag.lastIndex = 0;
  for (;;) {
    const found = tag.exec(text);
    if (found === null) throw new Problem("bad_request", `${header} must be * or a list of quoted revisions`);
    const revision = revisionOf(found[1] ?? "");
    if (revision !== undefined) revisions.push(revision);
    if (revisions.length > conditionRevisionsMax)
      throw new Problem("bad_request", `${header} lists more than ${conditionRevisionsMax} revisions`);
    if (found[2] === "") return revisions;
  }
}

function revisionOf(text: string): number | undefined {
  const revision = /^(0|[1-9]\d{0,15})$/.test(text) ? Number(text) : Number.NaN;
  return Number.isSafeInteger(revision) ? revision : undefined;
}
