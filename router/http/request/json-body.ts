import { type ApiType, keyBytesMax } from "#proto";
import { Problem } from "../api/problem.ts";
import type { Exchange } from "../server/exchange.ts";
import { bytesIn } from "./byte-values.ts";

/** The size limit of admin API bodies, which hold settings, labels or one key. */
export const jsonBytesMax: number = 64 * 1024;
/** The size limit of batch and transaction bodies. */
export const operationsBytesMax: number = 4 * 1024 * 1024;

/**
 * Parses a JSON body. An empty body counts as an object without fields.
 * @throws Problem unsupported_media_type, bad_request
 */
export function parseJsonObject({ contentType }: Exchange, body: Uint8Array): object {
  if (body.length === 0) return {};
  if (mediaType(contentType) !== "application/json") {
    throw new Problem("unsupported_media_type", "the body must be application/json, in UTF-8");
  }
  const value = parseJson(body);
  if (typeof value === "object" && value !== null && !Array.isArray(value)) return value;
  throw new Problem("bad_request", "the body must be a JSON object");
}

/** The media type in lower case and without parameters, or undefined if its charset is not UTF-8. */
export function mediaType(contentType = ""): string | undefined {
  const [type, ...parameters] = contentType.split(";").map((part) => part.trim().toLowerCase());
  return parameters.some((part) => /^charset=(?!"?utf-8"?$)/.test(part)) ? undefined : type;
}

/** @throws Problem */
export function parseJson(body: Uint8Array): unknown {
  try {
    return JSON.parse(utf8.decode(body));
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw new Problem("bad_request", `the body is not valid JSON: ${why}`);
  }
}

const utf8 = new TextDecoder("utf-8", { fatal: true });

/** @throws Problem bad_parameter */
export function keyOf(field: string, value: ApiType<"Bytes">): Uint8Array {
  const key = bytesIn(value);
  if (key !== undefined && key.length > 0 && key.length <= keyBytesMax) return key;
  const wanted = `a key of 1 to ${keyBytesMax} bytes, as text or {"base64":"…"}`;
  throw new Problem("bad_parameter", `field ${JSON.stringify(field)}: must be ${wanted}`);
}
