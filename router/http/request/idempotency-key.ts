import { isIdempotencyKey } from "#proto";
import { Problem } from "../api/problem.ts";
import type { Exchange } from "../server/exchange.ts";

/**
 * Parses the `Idempotency-Key` header, which may be quoted.
 * @throws Problem
 */
export function idempotencyKey({ headers }: Exchange): string | undefined {
  const header = headers["idempotency-key"];
  if (header === undefined) return undefined;
  const key = unquoted(String(header));
  if (isIdempotencyKey(key)) return key;
  throw new Problem("bad_parameter", "header Idempotency-Key: must be 1 to 128 visible ASCII characters");
}

export function unquoted(text: string): string {
  return /^"(.*)"$/.exec(text)?.[1] ?? text;
}
