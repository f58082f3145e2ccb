import type { RequestHeader } from "../api/parameters.ts";
import { Problem } from "../api/problem.ts";
import type { Exchange } from "../server/exchange.ts";

/**
 * Whether the request has a header that allows only one value.
 * @throws Problem bad_parameter
 */
export function hasSwitch({ headers }: Exchange, name: RequestHeader, value: string): boolean {
  const given = headers[name.toLowerCase()];
  if (given === undefined || given === value) return given === value;
  throw new Problem("bad_parameter", `header ${name}: must be ${value}`);
}

/**
 * Whether the caller continues what one request cannot finish (R138). Any other caller would take a partial
 * result for the whole.
 * @throws Problem bad_parameter
 */
export function acceptsParts(exchange: Exchange): boolean {
  return hasSwitch(exchange, "Kvorum-Parts", "1");
}
