import { noBytes } from "#proto";
import { Problem } from "../api/problem.ts";
import { type Exchange, fieldValue } from "./exchange.ts";

/** The list is echoed in the response, whose head must stay below 4 KiB. */
const requestedHeadersBytesMax = 2_048;

/**
 * Answers a method that a resource does not serve: `OPTIONS`, which a browser asks first, or another one, which is refused.
 * @throws Problem method_not_allowed, headers_too_large
 */
export function answerMethods(exchange: Exchange, methods: readonly string[]): void {
  const { method, headers } = exchange;
  const allow = [...methods, "OPTIONS"].join(", ");
  let head = `Allow: ${allow}\r\n`;
  if (method !== "OPTIONS") {
    throw new Problem("method_not_allowed", `${method} is not one of ${allow}`, { head });
  }
  if (exchange.allowedOrigin !== undefined) {
    head += `Access-Control-Allow-Methods: ${methods.join(", ")}\r\nAccess-Control-Max-Age: 600\r\n`;
    const asked = headers["access-control-request-headers"];
    if (asked !== undefined && asked.length > requestedHeadersBytesMax) {
      const detail = `Access-Control-Request-Headers has more than ${requestedHeadersBytesMax} bytes`;
      throw new Problem("headers_too_large", detail);
    }
    if (asked !== undefined) head += `Access-Control-Allow-Headers: ${fieldValue(asked)}\r\n`;
  }
  exchange.answer(204, head, noBytes);
}
