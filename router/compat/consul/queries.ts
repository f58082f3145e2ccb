import { consulKeyspace as keyspace } from "#proto";
import { authoriseRange, badParameter, Problem, sandboxHead } from "#router/http";
import type { FormRequest } from "../service.ts";
import type { Waits } from "./blocking-queries.ts";
import { parseGoDurationMs } from "./duration.ts";
import { entryJson, entryOf, textJson } from "./entry.ts";
import { keySelection, prefixSelection, type Selection, type State, sizeOf, stateOf } from "./state.ts";

/** No request of ours waits for longer: the client asks again, as it does after any wait. */
const waitMsMax = 60_000;

/** `GET /v1/kv/…` */
export async function query(request: FormRequest, waits: Waits): Promise<void> {
  const { parameters, exchange } = request;
  const key = request.captured("key");
  const selection = selectionOf(request, key);
  authoriseRange(request.grantIn(keyspace), "read", selection.range);
  const { state, index } = await settled(request, selection, waits);
  if (!exchange.admitRead(state.items.reduce((sum, item) => sum + sizeOf(item), 0))) return;
  const head = [
    `X-Consul-Index: ${index}`,
    "X-Consul-KnownLeader: true",
    `X-Consul-LastContact: ${Math.ceil(state.stalenessMs)}`,
    "Cache-Control: no-store\r\n",
  ].join("\r\n");
  const [first] = state.items;
  if (first === undefined && !(selection.keysOnly && key.length === 0)) exchange.answer(404, head, "");
  else if (first !== undefined && selection.isSingle && parameters.has("raw"))
    exchange.answer(200, `${head}${sandboxHead}Content-Type: text/plain\r\n`, first.stored.value);
  else {
    const list = selection.keysOnly ? keyNames(state, key, separatorOf(request)) : entries(state);
    exchange.answer(200, `${head}Content-Type: application/json\r\n`, `[${list.join(",")}]`);
  }
}

function selectionOf({ parameters }: FormRequest, key: Uint8Array): Selection {
  if (parameters.has("keys")) return prefixSelection(key, true);
  if (parameters.has("recurse")) return prefixSelection(key);
  if (key.length === 0) throw new Problem("key_empty", "Missing key name");
  return keySelection(key);
}

interface Settled {
  readonly state: State;
  /** `X-Consul-Index` */
  readonly index: number;
}

/** At once, or where the client knows an index, when there is something behind that. */
async function settled(request: FormRequest, selection: Selection, waits: Waits): Promise<Settled> {
  const known = request.parameters.whole("index") ?? 0;
  const waitMs = waitMsOf(request);
  const first = await look(request, selection, known);
  if (typeof first !== "number") return first;
  // Who waits holds nothing: neither what was read, which `look` has let go of, nor room for it.
  request.exchange.release();
  request.exchange.followRights();
  const isChanged = await waits.changed(request, selection.range, first, waitMs);
  request.calls.restart();
  const state = await stateOf(request, selection);
  // A present key always reports its own revision: `known` may come from another cluster, and must not vouch for the value.
  const isSame = !isChanged && !hasNews(state, known) && !isPresentKey(state, selection);
  return { state, index: isSame ? known : indexOf(state, selection) };
}

/** @returns a number: there is nothing new; wait for what comes behind this revision */
async function look(request: FormRequest, selection: Selection, known: number): Promise<Settled | number> {
  const consistency = request.parameters.has("stale") ? "stale" : "linearizable";
  const state = await stateOf(request, selection, consistency);
  const index = indexOf(state, selection);
  if (known === 0 || hasNews(state, known)) return { state, index };
  if (known !== index && mayBeLost(request, state, known)) return { state, index };
  // A key that is there as it was cannot have been away: nothing that old needs to be known of it.
  return isPresentKey(state, selection) ? state.clockMicros : known;
}

function isPresentKey({ items }: State, { isSingle }: Selection): boolean {
  return isSingle && items.length > 0;
}

/**
 * Whether the index may describe a state that a recovery has undone (R43). The shard's clock bounds the comparison: an idle
 * shard's can stay below the time of the recovery, and the index that it issues must block.
 */
function mayBeLost({ behind }: FormRequest, { clockMicros }: State, known: number): boolean {
  const recoveredMicros = behind.cache.keyspace(keyspace)?.descriptor.recoveredMicros ?? 0;
  return known < Math.min(recoveredMicros, clockMicros);
}

function hasNews({ items }: State, known: number): boolean {
  return items.some(({ stored }) => stored.revision > known);
}

/**
 * Of a key that is there its own revision, as Consul has it. Of all else the state's: what is gone has none, and an index that
 * stayed the same when a key went would hide it.
 */
function indexOf({ items: [first], clockMicros }: State, { isSingle }: Selection): number {
  return isSingle && first !== undefined ? first.stored.revision : clockMicros;
}

/** @throws Problem bad_parameter */
function waitMsOf({ parameters }: FormRequest): number {
  const text = parameters.text("wait");
  if (text === undefined || text === "") return waitMsMax;
  const ms = parseGoDurationMs(text);
  if (ms === undefined) throw badParameter("wait", "must be a duration such as 30s, 1.5s or 1m30s");
  // As in Consul, zero or less selects the default.
  return ms <= 0 ? waitMsMax : Math.min(Math.ceil(ms), waitMsMax);
}

function entries({ items }: State): readonly string[] {
  return items.map(({ key, stored }) => entryJson(entryOf(key, stored), true));
}

/** Consul once misspelt it, and takes both. */
function separatorOf({ parameters }: FormRequest): Uint8Array {
  return parameters.bytes("separator") ?? parameters.bytes("seperator") ?? new Uint8Array();
}

/** Keys behind a separator are told as one, which ends with it. */
function keyNames({ items }: State, prefix: Uint8Array, separator: Uint8Array): readonly string[] {
  const names = items.map(({ key }) => {
    const at = separator.length === 0 ? -1 : Buffer.from(key).indexOf(separator, prefix.length);
    return textJson(at < 0 ? key : key.subarray(0, at + separator.length));
  });
  return names.filter((name, i) => name !== names[i - 1]);
}
