import { type Consistency, consulKeyspace as keyspace } from "#proto";
import { authoriseRange, badParameter, Problem, sandboxHead } from "#router/http";
import { invariant } from "#runtime";
import type { CompatRequest } from "../service.ts";
import type { SharedSnapshots } from "../shared-snapshots.ts";
import type { BlockingQueries } from "./blocking-queries.ts";
import { parseGoDurationMs } from "./duration.ts";
import { entryJson, entryOf, textJson } from "./entry.ts";
import { indexParameter } from "./operations.ts";
import {
  keySelection,
  prefixSelection,
  readAtOneInstant,
  type Selection,
  type State,
  sizeOf,
} from "./state.ts";

/** Maximum and default wait of a blocking query. The client then repeats the query, as after any wait. */
const waitMsMax = 60_000;

/** `GET /v1/kv/…` */
export async function query(
  request: CompatRequest,
  blocking: BlockingQueries,
  snapshots: SharedSnapshots,
): Promise<void> {
  const { parameters, exchange } = request;
  const key = request.captured("key");
  const selection = selectionOf(request, key);
  authoriseRange(request.permissionsIn(keyspace), "read", selection.range);
  const { state, index } = await runQuery(request, selection, blocking, snapshots);
  if (!exchange.admitRead(state.items.reduce((sum, item) => sum + sizeOf(item), 0))) return;
  const head = queryHead(index, state.stalenessMs);
  const [first] = state.items;
  if (first === undefined && !(selection.keysOnly && key.length === 0)) exchange.respond(404, head, "");
  else if (first !== undefined && selection.isSingle && parameters.has("raw"))
    exchange.respond(200, `${head}${sandboxHead}Content-Type: text/plain\r\n`, first.stored.value);
  else {
    const list = selection.keysOnly ? keyNames(state) : entries(state);
    exchange.respond(200, `${head}Content-Type: application/json\r\n`, `[${list.join(",")}]`);
  }
}

/** The headers of every response to a query. */
export function queryHead(index: number, stalenessMs: number): string {
  return [
    `X-Consul-Index: ${index}`,
    "X-Consul-KnownLeader: true",
    `X-Consul-LastContact: ${Math.ceil(stalenessMs)}`,
    "Cache-Control: no-store\r\n",
  ].join("\r\n");
}

function selectionOf({ parameters }: CompatRequest, key: Uint8Array): Selection {
  if (parameters.has("keys")) {
    // Consul also accepts its former misspelling of this parameter.
    const separator = parameters.bytes("separator") ?? parameters.bytes("seperator");
    return { ...prefixSelection(key, true), ...(separator?.length ? { separator } : {}) };
  }
  if (parameters.has("recurse")) return prefixSelection(key);
  if (key.length === 0) throw new Problem("key_empty", "Missing key name");
  return keySelection(key);
}

interface QueryResult {
  readonly state: State;
  /** `X-Consul-Index` */
  readonly index: number;
}

/** Reads the selection. With an index, first blocks until a later change or the end of the wait. */
async function runQuery(
  request: CompatRequest,
  selection: Selection,
  blocking: BlockingQueries,
  snapshots: SharedSnapshots,
): Promise<QueryResult> {
  const read = async (consistency: Consistency): Promise<State> => {
    const [state] = await readAtOneInstant(request, [selection], snapshots, consistency);
    invariant(state !== undefined, "each selection has a state");
    return state;
  };
  const known = knownIndexOf(request) ?? 0;
  const waitMs = waitMsOf(request);
  const first = await readIfChanged(request, selection, known, read);
  if (typeof first !== "number") return first;
  // A blocked query holds no memory: `readIfChanged` has dropped the data, and this releases its reservation.
  request.exchange.release();
  request.exchange.disconnectOnRevocation();
  const isChanged = await blocking.changed(
    request,
    { keyspace, range: selection.range, after: first },
    waitMs,
  );
  request.calls.restart();
  const state = await read("linearizable");
  // A present key always reports its own revision: `known` may come from another cluster, and must not vouch
  // for the value.
  const isSame = !isChanged && !hasNewerItem(state, known) && !isPresentKey(state, selection);
  return { state, index: isSame ? known : indexOf(state, selection) };
}

/** @returns the result, or, if nothing has changed, the revision after which to wait for a change */
async function readIfChanged(
  request: CompatRequest,
  selection: Selection,
  known: number,
  read: (consistency: Consistency) => Promise<State>,
): Promise<QueryResult | number> {
  const { parameters } = request;
  // A linearizable read meets any bound on staleness.
  const isStale = parameters.has("stale") && !parameters.has("consistent") && !parameters.has("max_stale");
  const state = await read(isStale ? "stale" : "linearizable");
  const index = indexOf(state, selection);
  if (known === 0 || hasNewerItem(state, known)) return { state, index };
  if (known !== index && mayBeLost(request, state, known)) return { state, index };
  // A key with an unchanged revision cannot have been deleted in between, so the watch needs no older
  // history.
  return isPresentKey(state, selection) ? state.clockMicros : known;
}

function isPresentKey({ items }: State, { isSingle }: Selection): boolean {
  return isSingle && items.length > 0;
}

/**
 * Whether the index may describe a state that a recovery has undone (R43). The shard's clock bounds the
 * comparison: an idle shard's can stay below the time of the recovery, and the index that it issues must
 * block.
 */
function mayBeLost({ backend }: CompatRequest, { clockMicros }: State, known: number): boolean {
  const recoveredMicros = backend.cache.keyspace(keyspace)?.descriptor.recoveredMicros ?? 0;
  return known < Math.min(recoveredMicros, clockMicros);
}

function hasNewerItem({ items }: State, known: number): boolean {
  return items.some(({ stored }) => stored.revision > known);
}

/**
 * Returns the index to report: for a single existing key its revision, as in Consul, otherwise the shard's
 * clock. A deleted key has no revision, and an index that stayed the same would hide the deletion.
 */
function indexOf({ items: [first], clockMicros }: State, { isSingle }: Selection): number {
  return isSingle && first !== undefined ? first.stored.revision : clockMicros;
}

/**
 * The index that the client has seen. As in Consul, an empty one is absent.
 * @throws Problem bad_parameter
 */
export function knownIndexOf({ parameters }: CompatRequest): number | undefined {
  return parameters.text("index") === "" ? undefined : indexParameter(parameters, "index");
}

/** @throws Problem bad_parameter */
export function waitMsOf({ parameters }: CompatRequest): number {
  const text = parameters.text("wait");
  if (text === undefined || text === "") return waitMsMax;
  const ms = parseGoDurationMs(text);
  if (ms === undefined) throw badParameter("wait", "must be a duration such as 30s, 1.5s or 1m30s");
  // As in Consul, zero or less selects the default.
  return ms <= 0 ? waitMsMax : Math.min(Math.ceil(ms), waitMsMax);
}

function keyNames({ items }: State): readonly string[] {
  return items.map(({ key }) => textJson(key));
}

function entries({ items }: State): readonly string[] {
  return items.map(({ key, stored }) => entryJson(entryOf(key, stored), true));
}
