import { isRequestId } from "#proto";
import { Problem } from "../api/problem.ts";
import type { Exchange } from "../server/exchange.ts";

/** The id under which a write is done once, however often it is sent; quotes around it are allowed. @throws Problem */
export function idempotencyKey({ headers }: Exchange): string | undefined {
  const header = headers["idempotency-key"];
  if (header === undefined) return undefined;
  const text = String(header);
  const key = /^"(.*)"$/.exec(text)?.[1] ?? text;
  if (isRequestId(key)) return key;
  throw new Problem("bad_parameter", "header Idempotency-Key: must be 1 to 128 visible ASCII characters");
}
