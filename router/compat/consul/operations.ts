import { checkKey, Problem, parseJson } from "#router/http";
import { flagsMax } from "./entry.ts";
import type { ConsulOperation } from "./txn-builder.ts";

/** Consul's limit. */
const operationsMax = 128;
const verbs = [
  "set",
  "cas",
  "get",
  "get-or-empty",
  "get-tree",
  "check-index",
  "check-not-exists",
  "delete",
  "delete-tree",
  "delete-cas",
  "lock",
  "unlock",
  "check-session",
] as const satisfies readonly ConsulOperation["verb"][];

/** Parses the body of `/v1/txn`. @throws Problem that names the invalid operation */
export function readOperations(body: Uint8Array): readonly ConsulOperation[] {
  const list = parseJson(body);
  if (!Array.isArray(list)) throw new Problem("bad_request", 'the body must be [{"KV":{…}},…]');
  if (list.length > operationsMax)
    throw new Problem("request_too_large", `a transaction may have at most ${operationsMax} operations`);
  return list.map((item, at) => readOperation(item, at));
}

function readOperation(item: unknown, at: number): ConsulOperation {
  const fields = fieldsOf(fieldsOf(item).get("kv"));
  const fail = (why: string): never => {
    throw new Problem("bad_request", `operation ${at}: ${why}`);
  };
  const verb = verbs.find((known) => known === fields.get("verb"));
  if (verb === undefined)
    return fail(`must be {"KV":{"Verb":…,"Key":…}}, where Verb is one of ${verbs.join(", ")}`);
  const text = fields.get("key");
  if (typeof text !== "string") return fail("Key must be a string");
  const key = Buffer.from(text);
  const isTree = verb === "get-tree" || verb === "delete-tree";
  if (!isTree) checkKey(key);
  const integer = (name: string): number => {
    const value = fields.get(name) ?? 0;
    return typeof value === "number" && Number.isSafeInteger(value) && value >= 0
      ? value
      : fail(`${name} must be an integer from 0 to 2^53 - 1`);
  };
  if (verb === "check-index" || verb === "delete-cas") return { verb, key, index: integer("index") };
  const session = (): string => {
    const id = fields.get("session");
    return typeof id === "string" && id !== "" ? id : fail("Session must be the id of a session");
  };
  if (verb === "check-session") return { verb, key, session: session() };
  if (verb !== "set" && verb !== "cas" && verb !== "lock" && verb !== "unlock") return { verb, key };
  const base64 = fields.get("value") ?? "";
  if (typeof base64 !== "string" || !/^[A-Za-z0-9+/]*={0,2}$/.test(base64))
    return fail("Value must be base64-encoded");
  const written = { key, value: Buffer.from(base64, "base64"), flags: BigInt(integer("flags")) };
  if (verb === "lock" || verb === "unlock") return { verb, ...written, session: session() };
  return verb === "set" ? { verb, ...written } : { verb, ...written, index: integer("index") };
}

/** Indexes an object's fields by lower-case name, because Consul's field names are case-insensitive. */
export function fieldsOf(value: unknown): ReadonlyMap<string, unknown> {
  if (typeof value !== "object" || value === null) return new Map();
  return new Map(Object.entries(value).map(([name, field]) => [name.toLowerCase(), field]));
}

/** @throws Problem bad_parameter */
export function readFlags(text: string): bigint {
  const flags = /^\d{1,20}$/.test(text) ? BigInt(text) : -1n;
  if (flags >= 0n && flags <= flagsMax) return flags;
  throw new Problem("bad_parameter", 'parameter "flags": must be an unsigned 64-bit integer');
}
