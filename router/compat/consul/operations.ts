import { consulFlagsMax } from "#proto";
import { badParameter, bufferOf, bytesIn, checkKey, Problem, parseJson } from "#router/http";
import type { Parameters } from "../parameters.ts";
import { checkScopeFields } from "./scope.ts";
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

/** An operation that is made from an entry has these. */
const ignoredFields = ["lockindex", "createindex", "modifyindex"];
/** The fields of a KV operation, in lower case. */
const kvFields = [
  "verb",
  "key",
  "value",
  "flags",
  "index",
  "session",
  "namespace",
  "partition",
  ...ignoredFields,
];

/**
 * Parses the body of `/v1/txn`.
 * @throws Problem that names the invalid operation
 */
export function readOperations(body: Uint8Array): readonly ConsulOperation[] {
  const list = parseJson(body);
  if (!Array.isArray(list)) throw new Problem("bad_request", 'the body must be [{"KV":{…}},…]');
  if (list.length > operationsMax)
    throw new Problem("request_too_large", `a transaction may have at most ${operationsMax} operations`);
  let digits: unknown[] | undefined;
  return list.map((item, at) =>
    readOperation(kvFieldsOf(item), at, (name) => {
      digits ??= JSON.parse(quoteNumbers(bufferOf(body).toString())) as unknown[];
      return String(kvFieldsOf(digits[at]).get(name));
    }),
  );
}

function kvFieldsOf(item: unknown): ReadonlyMap<string, unknown> {
  return fieldsOf(fieldsOf(item).get("kv"));
}

/** Turns each number of valid JSON into a string, because `JSON.parse` rounds integers above 2⁵³. */
function quoteNumbers(json: string): string {
  return json
    .trimStart()
    .replaceAll(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, (token) =>
      token.startsWith('"') ? token : `"${token}"`,
    );
}

/** @param digitsOf - returns a number field as it was written */
function readOperation(
  fields: ReadonlyMap<string, unknown>,
  at: number,
  digitsOf: (name: string) => string,
): ConsulOperation {
  const fail = (why: string): never => {
    throw new Problem("bad_request", `operation ${at}: ${why}`);
  };
  const verb = verbs.find((known) => known === fields.get("verb"));
  if (verb === undefined)
    return fail(`must be {"KV":{"Verb":…,"Key":…}}, where Verb is one of ${verbs.join(", ")}`);
  checkScopeFields(fields);
  const text = fields.get("key");
  if (typeof text !== "string") return fail("Key must be a string");
  const key = Buffer.from(text);
  const isTree = verb === "get-tree" || verb === "delete-tree";
  if (!isTree) checkKey(key);
  // As in Consul: with a misspelt Value, a write would store an empty one.
  const unknown = [...fields.keys()].find((name) => !kvFields.includes(name));
  if (unknown !== undefined && !verb.startsWith("get"))
    fail(`unknown field ${JSON.stringify(unknown.slice(0, 64))}`);
  const integer = (name: string): bigint => {
    const value = fields.get(name) ?? 0;
    const digits =
      typeof value !== "number" ? "" : Number.isSafeInteger(value) ? String(value) : digitsOf(name);
    return uint64Of(digits) ?? fail(`${name} must be an unsigned 64-bit integer`);
  };
  if (verb === "check-index" || verb === "delete-cas") return { verb, key, index: indexOf(integer("index")) };
  const session = (): string => {
    const id = fields.get("session") ?? "";
    // Checking for no session tests that the key is not locked.
    const isValid = typeof id === "string" && (id !== "" || verb === "check-session");
    return isValid ? id : fail("Session must be the id of a session");
  };
  if (verb === "check-session") return { verb, key, session: session() };
  if (verb !== "set" && verb !== "cas" && verb !== "lock" && verb !== "unlock") return { verb, key };
  const given = fields.get("value") ?? "";
  // Consul skips the line breaks that the `base64` command inserts.
  const value = bytesIn({ base64: typeof given === "string" ? given.replaceAll(/[\r\n]/g, "") : null });
  const written = { key, value: value ?? fail("Value must be base64-encoded"), flags: integer("flags") };
  if (verb === "lock" || verb === "unlock") return { verb, ...written, session: session() };
  return verb === "set" ? { verb, ...written } : { verb, ...written, index: indexOf(integer("index")) };
}

/** Indexes an object's fields by lower-case name, because Consul's field names are case-insensitive. */
export function fieldsOf(value: unknown): ReadonlyMap<string, unknown> {
  if (typeof value !== "object" || value === null) return new Map();
  return new Map(Object.entries(value).map(([name, field]) => [name.toLowerCase(), field]));
}

/** @throws Problem bad_parameter */
export function uint64Parameter(parameters: Parameters, name: string): bigint | undefined {
  const text = parameters.text(name);
  const value = text === undefined ? undefined : uint64Of(text);
  if (text !== undefined && value === undefined)
    throw badParameter(name, "must be an unsigned 64-bit integer");
  return value;
}

/** @throws Problem bad_parameter */
export function indexParameter(parameters: Parameters, name: string): number | undefined {
  const value = uint64Parameter(parameters, name);
  return value === undefined ? undefined : indexOf(value);
}

function uint64Of(digits: string): bigint | undefined {
  return /^\d{1,20}$/.test(digits) && BigInt(digits) <= consulFlagsMax ? BigInt(digits) : undefined;
}

/** No revision reaches 2⁵³ − 1, so that number stands for every larger index. */
function indexOf(value: bigint): number {
  return Math.min(Number(value), Number.MAX_SAFE_INTEGER);
}
