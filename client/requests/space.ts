import { spanOf } from "../arguments/duration.ts";
import type { If, Lease, Read, Write } from "../base/types.ts";
import type { Caller, CallOptions, Query, Request } from "./caller.ts";
import { jsonOf } from "./transport/http.ts";

/** A keyspace, and the `Caller` that sends its requests. */
export interface Space {
  readonly caller: Caller;
  readonly keyspace: string;
  /** The path prefix of `/kv/…`. */
  readonly path: string;
  /** The prefix of the view whose transaction or batch this is, and otherwise empty (R130). */
  readonly scope: string;
  /** Its writes wait for no earlier ones of their keys (R122). */
  readonly isUnordered?: true;
}

export function spaceOf(caller: Caller, keyspace: string): Space {
  const path = keyspace === "default" ? "/v1" : `/v1/ks/${encodeURIComponent(keyspace)}`;
  return { caller, keyspace, path, scope: "" };
}

/** What a traced method works on. */
export interface Subject extends Pick<Space, "caller" | "keyspace"> {
  readonly collection?: string;
}

/**
 * Makes each of these methods of an object or prototype run in one span. They must return promises. One whose
 * name has `Many` is a batch, whose size is that of its first argument. That may not be checked yet.
 */
export function addSpans<T extends object>(
  target: T,
  subjectOf: (self: T) => Subject,
  kind: "method" | "callback",
  names: readonly (keyof T & string)[],
): void {
  const methods = target as Record<keyof T, (...args: unknown[]) => Promise<unknown>>;
  for (const name of names) {
    const run = methods[name];
    methods[name] = function (this: T, ...args) {
      const { caller, keyspace, collection } = subjectOf(this);
      const batchSize = /Many/.test(name) && Array.isArray(args[0]) ? args[0].length : undefined;
      return caller.tracer.span({ kind, name, keyspace, collection, batchSize }, () => run.apply(this, args));
    };
  }
}

export function jsonPost(path: string, body: object): Request {
  return {
    method: "POST",
    path,
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
  };
}

export async function callJson<T>(caller: Caller, request: Request, options?: CallOptions): Promise<T> {
  return jsonOf(await caller.call(request, options));
}

/** @param options - the checked options, in which a `Date` has become a string */
export function freshness({ consistency, at: time }: Read): Query {
  const at = time as string | number | undefined;
  if (typeof consistency !== "object") return { at, consistency };
  if ("snapshot" in consistency) return { at, snapshot: consistency.snapshot };
  return {
    at,
    min_revision: "minRevision" in consistency ? consistency.minRevision : undefined,
    max_staleness: "maxStaleness" in consistency ? spanOf(consistency.maxStaleness) : undefined,
  };
}

/** The revision that a write expects; 0 means that the key must be absent. */
export function expectedRevision(
  options: Partial<{ ifRevision: number; ifAbsent: true }>,
): number | undefined {
  return options.ifAbsent === true ? 0 : options.ifRevision;
}

export function conditionHeaders(options: object): Readonly<Record<string, string>> {
  const revision = expectedRevision(options as Partial<If>);
  if (revision === undefined) return {};
  return revision === 0 ? { "if-none-match": "*" } : { "if-match": `"${revision}"` };
}

export function ttlOf({ ttl }: Write): string | undefined {
  return ttl === undefined ? undefined : spanOf(ttl);
}

export function leaseIdOf(lease: Lease | string | undefined): string | undefined {
  return typeof lease === "object" ? lease.id : lease;
}
