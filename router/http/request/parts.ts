import { Problem } from "../api/problem.ts";
import type { Exchange } from "../server/exchange.ts";

/**
 * Whether the caller continues what one request cannot finish (R138). Any other caller would take a partial
 * result for the whole.
 * @throws Problem bad_parameter
 */
export function acceptsParts({ headers }: Exchange): boolean {
  const parts = headers["kvorum-parts"];
  if (parts === undefined || parts === "1") return parts === "1";
  throw new Problem("bad_parameter", "header Kvorum-Parts: must be 1");
}
