import {
  type Branch,
  type Claim,
  type CountedRange,
  compareBytes,
  concatBytes,
  encode,
  encodeTxn,
  type Fingerprint,
  fingerprintOf,
  type KeyBounds,
  keyBytesMax,
  noBytes,
  sharedSlot,
  slotBoundary,
  systemKeyspace,
  type TxnCompare,
  type TxnOp,
  txnItems,
} from "#proto";
import { invariant } from "#runtime";
import { isEmptyRange } from "../../core/routes/key-ranges.ts";
import type { RouteCache } from "../../core/routes/route-cache.ts";
import { encodedIn, type KeyspaceRoutes, type RouteEntry } from "../../core/routes/route-map.ts";
import type { InKeyspace, RangeCount, TxnRequest } from "../../core/txn-request.ts";

/** The home of a transaction over several keyspaces. It cannot be deleted, so no part outlives it (R50). */
export const neutralKeyspace = "default";
/** An empty start of a range stands for the lowest key. */
const nonEmpty = (start: Uint8Array): Uint8Array => (start.length > 0 ? start : Uint8Array.of(0));

/** Where a step is sent: to the shard that holds an encoded key. */
export interface Target {
  readonly keyspace: KeyspaceRoutes;
  readonly key: Uint8Array;
}

/** A claim, and the keyspace of its key. */
export type LocatedClaim = Claim & Target;

/** A transaction whose keyspaces have been looked up. */
export interface Resolved {
  readonly request: TxnRequest;
  /** The names of its keyspaces. */
  readonly names: readonly string[];
  /** @param name - undefined for the request's own keyspace */
  readonly routesOf: (name: string | undefined) => KeyspaceRoutes;
}

/** One shard's share of a transaction, with encoded keys. */
export class Part implements Target {
  readonly keyspace: KeyspaceRoutes;
  readonly key: Uint8Array;
  readonly route: RouteEntry;
  readonly txn: { if: TxnCompare[] } & Record<Branch, TxnOp[]> = { if: [], then: [], else: [] };
  readonly positions: Record<Branch, number[]> = { then: [], else: [] };
  readonly ranges: CountedRange[] = [];
  /** For each of `ranges`, the position of its condition in the request's `counts`. */
  readonly rangesAt: number[] = [];
  claim: Claim | undefined;

  constructor({ keyspace, key }: Target, route: RouteEntry) {
    this.keyspace = keyspace;
    this.key = key;
    this.route = route;
  }

  get isEmpty(): boolean {
    return [this.txn.if, this.txn.then, this.txn.else, this.ranges].every(({ length }) => length === 0);
  }
}

/** A transaction divided by the cached routes. A shard rejects a part that a split has made wrong (R46). */
export interface Plan {
  readonly home: Part;
  readonly others: readonly Part[];
}

/** The keys of a transaction in order, with the start of each counted range. */
function keysOf(txn: TxnRequest): InKeyspace<{ key: Uint8Array }>[] {
  const starts = (txn.counts ?? []).map(({ keyspace, start }) => ({ keyspace, key: nonEmpty(start) }));
  return [...txnItems(txn), ...starts];
}

/** The first key outside the internal keyspace, if any. It is the scope of an idempotency key (R70). */
export function scopeOf({ request, routesOf }: Resolved): Target | undefined {
  const first = keysOf(request).find((one) => routesOf(one.keyspace).descriptor.name !== systemKeyspace);
  if (first === undefined) return undefined;
  const keyspace = routesOf(first.keyspace);
  return { keyspace, key: encodedIn(keyspace, first.key.subarray(0, keyBytesMax)) };
}

/**
 * The key whose shard decides the transaction and records the decision. It depends only on the request, so
 * every retry finds that record, whatever has been split or merged meanwhile.
 */
export function homeOf({ request, names, routesOf }: Resolved): Target {
  const keys = keysOf(request);
  const [first] = keys;
  invariant(first !== undefined, "a transaction has at least one key or range");
  const wanted =
    names.length === 1 ? names[0] : names.includes(systemKeyspace) ? systemKeyspace : neutralKeyspace;
  const keyspace = routesOf(wanted);
  const own = keys.find((one) => routesOf(one.keyspace) === keyspace);
  const key = own?.key ?? concatBytes(Buffer.from(`\0${names[0]}/`), first.key);
  return { keyspace, key: encodedIn(keyspace, key.subarray(0, keyBytesMax)) };
}

export function fingerprintOfRequest(txn: Resolved): Fingerprint {
  return fingerprintOf(encodeRequest(txn));
}

/** For one keyspace and no ranges, this equals the single-shard form, which a retry may take. */
export function encodeRequest({ request, names, routesOf }: Resolved): Uint8Array {
  const { counts = [] } = request;
  const keyspace = routesOf(names[0]);
  const txn = encodeTxn(request, (key) => encodedIn(keyspace, key));
  if (names.length === 1 && counts.length === 0) return txn;
  // By name, because a retry is the same request even if a keyspace has been deleted and created again (R22).
  const spaces = [...txnItems(request), ...counts].map((one) => routesOf(one.keyspace).descriptor.name);
  return encode([txn, spaces, counts.map(({ start, end, count }) => [start, end, count])]);
}

/** @returns undefined if the cache knows no shard for some key */
export function planOf(
  txn: Resolved,
  homeTarget: Target,
  cache: Pick<RouteCache, "lookup">,
  claim?: LocatedClaim,
): Plan | undefined {
  const { request } = txn;
  const parts = new Map<RouteEntry, Part>();
  const partAt = (keyspace: KeyspaceRoutes, key: Uint8Array): Part | undefined => {
    const route = cache.lookup(keyspace, key);
    if (route === undefined) return undefined;
    let part = parts.get(route);
    if (part === undefined) {
      part = new Part({ keyspace, key }, route);
      parts.set(route, part);
    }
    return part;
  };
  const place = <T extends InKeyspace<{ key: Uint8Array }>>(
    list: readonly T[],
    add: (part: Part, encoded: T, at: number) => void,
  ): boolean =>
    list.every((one, at) => {
      const keyspace = txn.routesOf(one.keyspace);
      const key = encodedIn(keyspace, one.key);
      const part = partAt(keyspace, key);
      if (part !== undefined) add(part, { ...one, key }, at);
      return part !== undefined;
    });
  const placeBranch = (branch: Branch): boolean =>
    place(request[branch], (part, op, at) => {
      part.txn[branch].push(op);
      part.positions[branch].push(at);
    });
  const home = partAt(homeTarget.keyspace, homeTarget.key);
  const isComplete =
    place(request.if, (part, condition) => part.txn.if.push(condition)) &&
    placeBranch("then") &&
    placeBranch("else") &&
    (request.counts ?? []).every((range, at) => {
      const keyspace = txn.routesOf(range.keyspace);
      return placeRange(keyspace, range, at, (key) => partAt(keyspace, key));
    });
  if (home === undefined || !isComplete) return undefined;
  if (claim !== undefined) {
    const part = partAt(claim.keyspace, claim.key);
    if (part === undefined) return undefined;
    part.claim = claim;
  }
  return { home, others: [...parts.values()].filter((part) => part !== home) };
}

/**
 * Divides a range into adjacent pieces, one per shard.
 * @returns false if the cached shards leave a gap
 */
function placeRange(
  keyspace: KeyspaceRoutes,
  range: RangeCount,
  at: number,
  partAt: (key: Uint8Array) => Part | undefined,
): boolean {
  if (isEmptyRange(range)) return true;
  const whole = countedRange(keyspace, range);
  if (isEmptyRange(whole)) return true;
  for (let { start } = whole; ;) {
    const part = partAt(start);
    if (part === undefined) return false;
    const { end } = part.route.shard;
    const isLast = end.length === 0 || (whole.end.length > 0 && compareBytes(whole.end, end) <= 0);
    // A shard that has the whole range judges it, so that a failed condition takes no lock.
    const count = isLast && start === whole.start ? { count: range.count } : {};
    part.ranges.push({ ...whole, start, end: isLast ? whole.end : end, ...count });
    part.rangesAt.push(at);
    if (isLast) return true;
    start = end;
  }
}

/** The encoded keys that can lie in a range of user keys. `start` is never empty, so it can route a step. */
function countedRange({ descriptor }: KeyspaceRoutes, { start, end }: KeyBounds): CountedRange {
  if (descriptor.partition === "range") return { start: nonEmpty(start), end };
  const slot = sharedSlot(start, end, descriptor.slots);
  if (slot === undefined) return { start: slotBoundary(0), end: noBytes, keys: { start, end } };
  return { start: concatBytes(slotBoundary(slot), start), end: concatBytes(slotBoundary(slot), end) };
}
