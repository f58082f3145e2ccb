/** Reads and compares the keys of several keyspaces. @module */
import { type HttpClient, problemOf, textOf } from "../../support/client/http.ts";
import { accountPrefix } from "../../support/workload/bank.ts";

interface Item {
  readonly key: string;
  readonly value: string;
  readonly content_type?: string;
  readonly revision: number;
}

/** By `KEYSPACE KEY`. */
export type State = ReadonlyMap<string, Item>;

/** A response that a retry cannot change, and that a correct cluster does not give. */
export class Rejected extends Error {
  override readonly name = "Rejected";
}

export interface StateQuery {
  readonly prefix?: string;
  /** A commit time. */
  readonly at?: number;
  /** The keyspaces are read under their names plus this. */
  readonly suffix?: string;
}

/** Scans through one node. @throws Rejected; or another Error if the node or a shard is unavailable */
export async function readState(
  client: HttpClient,
  keyspaces: readonly string[],
  { prefix, at, suffix = "" }: StateQuery = {},
): Promise<State> {
  const state = new Map<string, Item>();
  for (const keyspace of keyspaces) {
    const query = new URLSearchParams({ limit: "1000" });
    if (prefix !== undefined) query.set("prefix", prefix);
    if (at !== undefined) query.set("at", `${at}`);
    for (;;) {
      const path = `/v1/ks/${keyspace}${suffix}/scan?${query}`;
      const reply = await client.call("GET", path);
      if (reply.status !== 200) {
        const text = `${client.name}: GET ${path}: ${textOf(reply)}`;
        throw problemOf(reply)?.retryable === true ? new Error(text) : new Rejected(text);
      }
      const page: { items: Item[]; cursor: string | null } = JSON.parse(textOf(reply));
      for (const item of page.items) {
        const name = `${keyspace} ${item.key}`;
        if (state.has(name)) throw new Rejected(`${client.name}: GET ${path} repeats ${item.key}`);
        state.set(name, item);
      }
      if (page.cursor === null) break;
      query.set("cursor", page.cursor);
    }
  }
  return state;
}

export function sumOf(state: State): number {
  const accounts = [...state.values()].filter(({ key }) => key.startsWith(accountPrefix));
  return accounts.reduce((sum, { value }) => sum + (JSON.parse(value) as { balance: number }).balance, 0);
}

/**
 * @param revisions - whether revisions are compared too; a copy has its own
 * @returns a description of the keys that differ, or undefined if none does
 */
export function differenceOf(expected: State, found: State, revisions = false): string | undefined {
  const show = (item: Item | undefined): string =>
    item === undefined
      ? "absent"
      : JSON.stringify([item.value, item.content_type, ...(revisions ? [item.revision] : [])]);
  const names = [...new Set([...expected.keys(), ...found.keys()])];
  const differing = names.filter((name) => show(expected.get(name)) !== show(found.get(name)));
  const [first] = differing;
  if (first === undefined) return undefined;
  const example = `${first} is ${show(found.get(first))}, not ${show(expected.get(first))}`;
  return `${differing.length} of ${names.length} keys differ; ${example}`;
}
