/**
 * `/key` and `/rastore`: JSON objects with string values, stored in the keyspace `default`.
 * @module
 */
import type { Consistency, TxnOp } from "#proto";
import { checkKey, fieldValue, jsonOfBytes, Problem, parseJson, servedHead } from "#router/http";
import { remoteLeaderOf } from "../cluster.ts";
import type { CompatRequest, CompatRoute } from "../service.ts";

const keyspace = "default";
const contentType = "text/plain; charset=utf-8";
/** Maximum number of keys per request. */
const keysMax = 1_000;

/** @param isStrict - report an absent key as `{"foo":""}` instead of 404 */
export function keyRoute(isStrict: boolean): CompatRoute {
  return {
    paths: ["/key", "/key/", "/key/*"],
    GET: async (request) => {
      const key = request.key();
      if (redirects(request, key)) return;
      const level = request.parameters.text("level")?.trim().toLowerCase();
      const value = await textOf(request, key, level === "stale" ? "stale" : "linearizable", isStrict);
      request.exchange.json(200, value.head, { [Buffer.from(key).toString()]: value.text });
    },
    POST: async (request) => {
      const ops = putsIn(request);
      const [first] = ops;
      if (first === undefined || !redirects(request, first.key)) await putAll(request, ops);
    },
    DELETE: async (request) => {
      if (!redirects(request, request.key())) await remove(request);
    },
  };
}

/** @param isStrict - report an absent key as an empty string instead of 404 */
export function rastoreRoute(isStrict: boolean): CompatRoute {
  return {
    paths: ["/rastore", "/rastore/", "/rastore/*"],
    GET: async (request) => {
      const value = await textOf(request, request.key(), "linearizable", isStrict);
      request.exchange.json(200, value.head, value.text);
    },
    POST: (request) => putAll(request, putsIn(request)),
    DELETE: remove,
  };
}

/** @throws Problem not_found */
async function textOf(
  request: CompatRequest,
  key: Uint8Array,
  consistency: Consistency,
  isStrict: boolean,
): Promise<{ readonly text: unknown; readonly head: string }> {
  const found = await request.read(keyspace, key, consistency);
  if (found !== undefined) {
    return { text: jsonOfBytes(found.stored.value), head: servedHead(found, request.calls.nodeName) };
  }
  if (isStrict) return { text: "", head: "" };
  throw new Problem("not_found", "the key does not exist");
}

type Put = Extract<TxnOp, { kind: "put" }>;

/**
 * Parses and validates all puts before any is executed.
 * @throws Problem
 */
function putsIn(request: CompatRequest): readonly Put[] {
  const value = parseJson(request.body);
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new Problem("bad_request", 'the body must be a JSON object with string values: {"key":"value",…}');
  const entries = Object.entries(value);
  if (entries.length > keysMax)
    throw new Problem("bad_request", `a request may have at most ${keysMax} keys, got ${entries.length}`);
  const ops = entries.map(([name, text]) => putOf(name, text));
  request.check(keyspace, ...ops);
  request.exchange.countOperations(ops.length);
  return ops;
}

function putOf(name: string, text: unknown): Put {
  if (typeof text !== "string")
    throw new Problem("bad_parameter", `field ${JSON.stringify(name)}: must be a string`);
  const key = Buffer.from(name);
  checkKey(key);
  return { kind: "put", key, value: Buffer.from(text), contentType };
}

/**
 * Writes the keys independently, so a failure may leave some written.
 * @throws the first Problem
 */
async function putAll({ exchange, calls }: CompatRequest, ops: readonly Put[]): Promise<void> {
  const results = await Promise.allSettled(ops.map((op) => calls.write(keyspace, op)));
  const failures = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
  const [first] = failures;
  if (first === undefined) return exchange.respond(200, "", "");
  const allFailed = failures.length === ops.length;
  const areRejected = failures.every((failure) => failure instanceof Problem && isRejection(failure));
  if (!(first instanceof Problem) || (allFailed && areRejected)) throw first;
  throw new Problem(first.code, first.message, { ...first.more, outcome: "unknown" });
}

function isRejection({ more }: Problem): boolean {
  return more.outcome === "not_applied";
}

async function remove(request: CompatRequest): Promise<void> {
  await request.write(keyspace, { kind: "delete", key: request.key() });
  request.exchange.respond(200, "", "");
}

/** A request whose `Location` would be longer is served here: a response head must stay below 4 KiB. */
const locationBytesMax = 2_048;

/**
 * With `redirect=true`, redirects to the key's leader if it is another node.
 * @returns whether it did
 */
function redirects({ exchange, backend, parameters }: CompatRequest, key: Uint8Array): boolean {
  if (parameters.text("redirect") !== "true") return false;
  const leader = remoteLeaderOf(backend, keyspace, key);
  if (leader === undefined) return false;
  const { captured, query } = exchange.target;
  const path = captured["key"] === undefined ? "/key" : `/key/${captured["key"]}`;
  // Drop the parameter to prevent a redirect loop: the target serves the request even if the leader has
  // changed.
  const rest = query.split("&").filter((part) => part !== "redirect=true");
  const scheme = "encrypted" in exchange.request.socket ? "https" : "http";
  const url = `${scheme}://${leader.address}${path}${rest.length === 0 ? "" : `?${rest.join("&")}`}`;
  if (url.length > locationBytesMax) return false;
  exchange.respond(307, `Location: ${fieldValue(url)}\r\n`, "");
  return true;
}
