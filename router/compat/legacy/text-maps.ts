/** `/key` and `/rastore`: JSON objects whose values are texts, over the keyspace `default`. @module */
import type { Consistency, Step } from "#proto";
import { checkKey, fieldValue, jsonOfBytes, Problem, parseJson, servedHead } from "#router/http";
import { leaderElsewhere } from "../cluster.ts";
import type { FormRequest, FormRoute } from "../service.ts";

const keyspace = "default";
const contentType = "text/plain; charset=utf-8";
/** Keys of one request. */
const keysMax = 1_000;
const levels: Readonly<Record<string, Consistency>> = { stale: "stale", consistent: "linearizable" };

/** @param isStrict - an absent key is `{"foo":""}` */
export function keyForm(isStrict: boolean): FormRoute {
  return {
    paths: ["/key", "/key/", "/key/*"],
    GET: async (request) => {
      const key = request.key();
      if (redirects(request, key)) return;
      const level = request.parameters.text("level")?.trim().toLowerCase() ?? "";
      const value = await textOf(request, key, levels[level] ?? "leader", isStrict);
      request.exchange.json(200, value.head, { [Buffer.from(key).toString()]: value.text });
    },
    POST: async (request) => {
      const steps = putsIn(request);
      const [first] = steps;
      if (first === undefined || !redirects(request, first.key)) await putAll(request, steps);
    },
    DELETE: async (request) => {
      if (!redirects(request, request.key())) await remove(request);
    },
  };
}

/** @param isStrict - an absent key is an empty text */
export function rastoreForm(isStrict: boolean): FormRoute {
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
  request: FormRequest,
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

type Put = Extract<Step, { kind: "put" }>;

/** All of them are looked at before the first is written. @throws Problem */
function putsIn(request: FormRequest): readonly Put[] {
  const value = parseJson(request.body);
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new Problem("bad_request", 'the body must be a JSON object with string values: {"key":"value",…}');
  const entries = Object.entries(value);
  if (entries.length > keysMax)
    throw new Problem("bad_request", `a request may have at most ${keysMax} keys, got ${entries.length}`);
  const steps = entries.map(([name, text]) => putOf(name, text));
  request.check(keyspace, ...steps);
  return steps;
}

function putOf(name: string, text: unknown): Put {
  if (typeof text !== "string")
    throw new Problem("bad_parameter", `field ${JSON.stringify(name)}: must be a string`);
  const key = Buffer.from(name);
  checkKey(key);
  return { kind: "put", key, value: Buffer.from(text), contentType };
}

/** Each key on its own: where some cannot be written, others may be. @throws Problem the first one's */
async function putAll({ exchange, calls }: FormRequest, steps: readonly Put[]): Promise<void> {
  const results = await Promise.allSettled(steps.map((step) => calls.write(keyspace, step)));
  const failures = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
  const [first] = failures;
  if (first === undefined) return exchange.answer(200, "", "");
  const isWhole = failures.length === steps.length;
  const areRefused = failures.every((failure) => failure instanceof Problem && isRefusal(failure));
  if (!(first instanceof Problem) || (isWhole && areRefused)) throw first;
  throw new Problem(first.code, first.message, { ...first.more, outcome: "unknown" });
}

function isRefusal({ more }: Problem): boolean {
  return more.outcome === "not_applied";
}

async function remove(request: FormRequest): Promise<void> {
  await request.write(keyspace, { kind: "delete", key: request.key() });
  request.exchange.answer(200, "", "");
}

/** A request whose `Location` would be longer is served here: a response head must stay below 4 KiB. */
const locationBytesMax = 2_048;

/** With `redirect=true` another node's keys are asked for there, and not from here. */
function redirects({ exchange, behind, parameters }: FormRequest, key: Uint8Array): boolean {
  if (parameters.text("redirect") !== "true") return false;
  const leader = leaderElsewhere(behind, keyspace, key);
  if (leader === undefined) return false;
  const { captured, query } = exchange.target;
  const path = captured["key"] === undefined ? "/key" : `/key/${captured["key"]}`;
  // Whoever is asked then answers, even if another one leads by that time.
  const rest = query.split("&").filter((part) => part !== "redirect=true");
  const scheme = "encrypted" in exchange.request.socket ? "https" : "http";
  const url = `${scheme}://${leader.address}${path}${rest.length === 0 ? "" : `?${rest.join("&")}`}`;
  if (url.length > locationBytesMax) return false;
  exchange.answer(307, `Location: ${fieldValue(url)}\r\n`, "");
  return true;
}
