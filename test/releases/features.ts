/** What the recording `features.tar.gz` holds, and the reads that its recorder and its test share. @module */
import type { Collection, Kvorum, Queue, Value } from "#client";
import type { HttpClient } from "../support/client/http.ts";
import { type Contents, sha256 } from "./contents.ts";

/** A hash and a range keyspace, with the same keys and with key history. */
export const featureKeyspaces = ["default", "ranges"] as const;

/** The keys that were written with key history, and watched. */
export const documents = { prefix: "docs/" } as const;

export interface Features {
  /** Wall clock after the recording, ms. */
  readonly recordedAtMs: number;
  /** The result of each GET, by its path. */
  readonly responses: Readonly<Record<string, object>>;
  readonly idempotent: Contents["idempotent"];
  /** `replaced` and `current` belong to the token `ada`, which wrote the keys and owns the leases. */
  readonly secrets: Readonly<Record<"replaced" | "current" | "reader" | "revoked", string>>;
  /** `held` has the key `held` in each keyspace. `abandoned` has keys in `expiring`, and ends first. */
  readonly leases: Readonly<Record<"held" | "abandoned", string>>;
  /** A commit time before the range delete of `docs/bulk/`, and the state of each keyspace then. */
  readonly past: { readonly micros: number; readonly states: readonly State[] };
  /** The last state of each keyspace. */
  readonly states: readonly State[];
  readonly watches: readonly RecordedWatch[];
}

export interface RecordedWatch {
  readonly keyspace: string;
  readonly isOrdered: boolean;
  readonly token: string;
  /** The changes after the token. */
  readonly changes: readonly string[];
}

/** The values by key, with a digest for bytes. It omits the keys of leases, as an archive does. */
export type State = Readonly<Record<string, unknown>>;

export function readStates(kv: Kvorum): Promise<State[]> {
  return Promise.all(
    featureKeyspaces.map(async (keyspace) => {
      const entries = await kv.keyspace(keyspace).scan({}).toArray();
      const kept = entries.filter(({ lease }) => lease === undefined);
      return Object.fromEntries(
        kept.map(({ key, value }) => [key, value instanceof Uint8Array ? sha256(value) : value]),
      );
    }),
  );
}

/** The fields that change without a request. */
const volatile = new Set([
  "earliest",
  "last_used",
  "bytes",
  "kept_bytes",
  "history_bytes",
  "history_window_ms",
  "history_expected_ms",
]);

export function withoutVolatile(response: object): object {
  return JSON.parse(JSON.stringify(response), (name, value) => (volatile.has(name) ? undefined : value));
}

export async function readResponses(
  client: HttpClient,
  paths: readonly string[],
): Promise<Features["responses"]> {
  const found: Record<string, object> = {};
  for (const path of paths) found[path] = withoutVolatile(await client.json<object>(path));
  return found;
}

/**
 * Resumes a watch of the documents, and reads it until it has `count` changes.
 * @returns the changes as text; those of a plain watch are sorted, because only each key's have an order
 */
export async function readChanges(
  kv: Kvorum,
  { keyspace, isOrdered, token }: Omit<RecordedWatch, "changes">,
  count: number,
): Promise<string[]> {
  const view = kv.keyspace(keyspace);
  const options = { from: token, onCompacted: "throw" } as const;
  const watch = isOrdered
    ? view.watch(documents, { ...options, order: "commit" })
    : view.watch(documents, options);
  const changes: string[] = [];
  for await (const event of watch) {
    if (event.type === "ready" || event.type === "reset") continue;
    for (const change of event.type === "transaction" ? event.changes : [event]) {
      const { key, revision } = "entry" in change ? change.entry : change;
      changes.push(`${key} ${revision} ${change.type}`);
    }
    if (changes.length >= count) break;
  }
  return isOrdered ? changes : changes.sort();
}

type User = { readonly email: string; readonly age: number };
type UserIndexes = {
  readonly email: { readonly by: (user: User) => string; readonly unique: true };
  readonly age: { readonly by: (user: User) => number };
};

export function usersOf(kv: Kvorum): Collection<User, UserIndexes> {
  const indexes: UserIndexes = {
    email: { by: ({ email }) => email, unique: true },
    age: { by: ({ age }) => age },
  };
  return kv.collection<User, UserIndexes>("users", { indexes });
}

export function mailsOf(kv: Kvorum): Queue<Value> {
  return kv.queue("mails", undefined, { partitions: 2 });
}
