import {
  apiSchemas,
  type Condition,
  contentTypeBytesMax,
  type Lifetime,
  lifetimeOf,
  type TxnOp,
} from "#proto";
import { Problem } from "../api/problem.ts";
import { authorise, type Permissions } from "../auth/access.ts";
import type { Exchange } from "../server/exchange.ts";
import { rejectConditions } from "./conditions.ts";
import { type DataRequest, defaultContentType, readRequest } from "./data-request.ts";
import { type Format, formatOfBody, formatOfResponse } from "./formats.ts";
import { checkJsonValue, copiesValues } from "./json-value.ts";
import { isObject, OperationFields } from "./operation-fields.ts";

export type OperationName = keyof typeof apiSchemas.DataOperation.properties;

const schemas: Readonly<Record<OperationName, { readonly properties: object }>> =
  apiSchemas.DataOperation.properties;

const fieldsBy = (allows: (field: string) => boolean): Readonly<Record<string, readonly string[]>> =>
  Object.fromEntries(
    Object.entries(schemas).map(([name, { properties }]) => [name, Object.keys(properties).filter(allows)]),
  );
const transactionFields = fieldsBy(() => true);
const batchFields = fieldsBy((field) => field !== "keyspace");

export interface OperationRules {
  readonly permissions: Permissions;
  readonly valueBytesMax: number;
  /** The values are copies of stored ones, so invalid JSON is accepted. */
  readonly isCopy?: boolean;
}

/** A batch or transaction request whose body has not been parsed yet. */
export interface OperationsRequest extends DataRequest {
  /** The format of the response. */
  readonly format: Format;
  readonly rules: OperationRules;
  /**
   * Decodes the body.
   * @throws Problem
   */
  readonly parse: () => unknown;
}

/** @throws Problem */
export function readOperationsRequest(
  exchange: Exchange,
  body: Uint8Array,
  valueBytesMax: number,
): OperationsRequest {
  const { keyspace, permissions, query, timeoutMs } = readRequest(exchange);
  rejectConditions(exchange.headers);
  const own = formatOfBody(exchange);
  const format = formatOfResponse(exchange, own);
  const rules = { permissions, valueBytesMax, isCopy: copiesValues(exchange) };
  return { keyspace, permissions, query, timeoutMs, format, rules, parse: () => own.parse(body) };
}

/** One parsed operation, such as `{"put":{…}}`. */
export interface Operation {
  readonly name: OperationName;
  /** A `Problem` if the kind of operation is known but its fields are invalid or not allowed. */
  readonly op: TxnOp | Problem;
}

/**
 * @param inTransaction - allows the field `keyspace`, which the caller reads
 * @throws Problem if even the kind of operation cannot be determined
 */
export function readOperation(
  value: unknown,
  where: string,
  rules: OperationRules,
  inTransaction = false,
): Operation {
  const [name = "", ...others] = isObject(value) ? Object.keys(value) : [];
  if (!isObject(value) || others.length > 0 || !isOperationName(name)) {
    const known = Object.keys(schemas).join(", ");
    throw new Problem("bad_request", `${where} must be an object with one of ${known}`);
  }
  try {
    const allowed = (inTransaction ? transactionFields : batchFields)[name] ?? [];
    const op = opOf(name, new OperationFields(value[name], allowed));
    checkOp(op, rules);
    return { name, op };
  } catch (error) {
    if (error instanceof Problem) return { name, op: error };
    throw error;
  }
}

function isOperationName(name: string): name is OperationName {
  return Object.hasOwn(schemas, name);
}

/** @throws Problem */
function opOf(kind: OperationName, fields: OperationFields): TxnOp {
  const key = fields.key();
  switch (kind) {
    case "put": {
      const value = fields.bytes("value");
      const contentType = fields.has("content_type")
        ? fields.contentType(contentTypeBytesMax)
        : defaultContentType;
      const lifetime = readLifetime(fields);
      const lease = readLease(fields);
      return { kind, key, value, contentType, lifetime, lease, condition: readCondition(fields) };
    }
    case "get":
      return { kind, key };
    case "delete":
      return { kind, key, condition: readCondition(fields) };
    case "increment":
      return { kind, key, by: fields.integer("by", Number.MIN_SAFE_INTEGER), ttlMs: readTtl(fields) };
    default:
      return { kind, key, lifetime: { kind: "for", ms: fields.ttlMs() } };
  }
}

function readLifetime(fields: OperationFields): Lifetime | undefined {
  if (!fields.has("keep_ttl") || !fields.boolean("keep_ttl")) return lifetimeOf(readTtl(fields));
  if (!fields.has("ttl") && !fields.has("lease")) return { kind: "kept" };
  throw new Problem("bad_parameter", 'field "keep_ttl": cannot be combined with "ttl" or "lease"');
}

function readTtl(fields: OperationFields): number | undefined {
  return fields.has("ttl") ? fields.ttlMs() : undefined;
}

function readLease(fields: OperationFields): string | undefined {
  if (!fields.has("lease")) return undefined;
  if (fields.has("ttl")) throw new Problem("bad_parameter", 'field "lease": cannot be combined with "ttl"');
  return fields.lease();
}

/** `if_revision: 0` requires the key to be absent. */
function readCondition(fields: OperationFields): Condition | undefined {
  return fields.has("if_revision") ? { match: [fields.integer("if_revision")] } : undefined;
}

/**
 * Checks that the permissions allow the operation, and that its value fits the size limit and its type.
 * @throws Problem
 */
export function checkOp(op: TxnOp, { permissions, valueBytesMax, isCopy }: OperationRules): void {
  authorise(permissions, op.kind === "get" ? "read" : "write", op.key);
  if (op.kind !== "put") return;
  if (op.value.length > valueBytesMax) {
    throw new Problem("value_too_large", `a value can have at most ${valueBytesMax} bytes`);
  }
  if (!isCopy) checkJsonValue(op.value, op.contentType);
}
