import { isJson, isJsonType } from "#client/shared";
import { Problem } from "../api/problem.ts";
import type { Exchange } from "../server/exchange.ts";
import { hasSwitch } from "./switches.ts";

/**
 * Rejects a value that is declared as JSON and is none, because one such value fails every scan that decodes
 * it (R131).
 * @throws Problem bad_request
 */
export function checkJsonValue(value: Uint8Array, contentType: string): void {
  if (!isJsonType(contentType) || isJson(value)) return;
  throw new Problem(
    "bad_request",
    `the value is not valid JSON in UTF-8, but its content type is ${contentType}: correct it, or store it as text/plain or application/octet-stream`,
  );
}

/**
 * Whether the request copies stored values, which skip `checkJsonValue`: a backup must restore whole (R132).
 * @throws Problem bad_parameter
 */
export function copiesValues(exchange: Exchange): boolean {
  return hasSwitch(exchange, "Kvorum-Copy", "1");
}
