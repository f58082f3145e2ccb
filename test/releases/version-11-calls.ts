/**
 * The calls that the recording `version-11.tar.gz` has made under callers' idempotency keys. The recorder
 * makes them with the release's client, and the test repeats them with this build's.
 * @module
 */
import type { Kvorum, op, outsideTransaction, View } from "#client";
import type { HttpClient } from "../support/client/http.ts";
import { send } from "./contents.ts";

/** The range keyspace `default` has a shard on each side of this key. */
export const boundary = "m";
/** The prefix of the stored token `tenant`. */
export const tenantPrefix = "tenant/";

export const methodNames = [
  "transaction",
  "transaction with a conflict",
  "txn",
  "POST /v1/txn",
  "put",
  "increment",
  "update",
  "update with a conflict",
  "batch",
  "collection.update",
  "queue.add",
  "queue.add in a transaction",
] as const;
type MethodName = (typeof methodNames)[number];

export interface RecordedCall {
  readonly method: MethodName;
  readonly idempotencyKey: string;
  readonly keyspace: string;
  /** The prefix of the view that made the call. */
  readonly view?: string;
  /** The stored token that made the call. */
  readonly token?: "tenant";
  /** The data keys, or the name of the collection or the queue. */
  readonly keys: readonly [string, ...string[]];
  /** The record has given way to newer ones, and its shard remembers only a hash of the idempotency key. */
  readonly isEvicted?: true;
}

/** A client of one build, and a node's HTTP API. */
export interface Callers {
  readonly op: typeof op;
  readonly outsideTransaction: typeof outsideTransaction;
  readonly http: HttpClient;
  readonly tenantSecret: string;
  connect(token?: string): Kvorum;
}

type Method = (view: View, call: RecordedCall, callers: Callers) => Promise<unknown>;

type Visitor = { readonly visits: number };
const indexes = { visits: { by: ({ visits }: Visitor) => visits } };

const plusOne = (value: unknown): number => Number(value ?? 0) + 1;

/** Makes the first run of a function fail at its commit, by writing the key that it has read. */
function conflictOnce(call: RecordedCall, callers: Callers): () => Promise<void> {
  let hasConflicted = false;
  return async () => {
    if (hasConflicted) return;
    hasConflicted = true;
    await callers.outsideTransaction(() => viewOf(call, callers).put(call.keys[0], 100));
  };
}

function transaction(view: View, { keys, idempotencyKey }: RecordedCall, afterReads?: () => Promise<void>) {
  return view.transaction(
    async (tx) => {
      for (const key of keys) tx.put(key, plusOne((await tx.get(key))?.value));
      await afterReads?.();
    },
    { idempotencyKey },
  );
}

function update(view: View, { keys: [key], idempotencyKey }: RecordedCall, afterRead?: () => Promise<void>) {
  const change = async (value: unknown): Promise<number> => {
    await afterRead?.();
    return plusOne(value);
  };
  return view.update(key, change, { idempotencyKey });
}

async function postIncrements(route: "txn" | "batch", call: RecordedCall, { http, tenantSecret }: Callers) {
  const { keyspace, view = "", keys, idempotencyKey, token } = call;
  const headers = {
    "content-type": "application/json",
    "idempotency-key": idempotencyKey,
    ...(token && { authorization: `Bearer ${tenantSecret}` }),
  };
  const prefix = route === "batch" ? view : "";
  const increments = keys.map((key) => ({ increment: { key: prefix + key, by: 1 } }));
  const body = JSON.stringify(route === "txn" ? { then: increments } : { ops: increments });
  const path = keyspace === "default" ? `/v1/${route}` : `/v1/ks/${keyspace}/${route}`;
  const response = await send(http, { method: "POST", path, headers, body });
  if (response.status !== 200 || response.body.includes('"error"')) throw new Error(response.body);
}

const methods: Readonly<Record<MethodName, Method>> = {
  transaction: (view, call) => transaction(view, call),
  "transaction with a conflict": (view, call, callers) =>
    transaction(view, call, conflictOnce(call, callers)),
  txn: (view, { keys, idempotencyKey }, { op }) =>
    view.txn({ then: keys.map((key) => op.increment(key, 1)) }, { idempotencyKey }),
  "POST /v1/txn": (_, call, callers) => postIncrements("txn", call, callers),
  put: (view, { keys: [key], idempotencyKey }) => view.put(key, "paid", { idempotencyKey }),
  increment: (view, { keys: [key], idempotencyKey }) => view.increment(key, 1, { idempotencyKey }),
  update: (view, call) => update(view, call),
  "update with a conflict": (view, call, callers) => update(view, call, conflictOnce(call, callers)),
  // The request of a client of 0.11.0. Later clients take no idempotency key for a batch.
  batch: (_, call, callers) => postIncrements("batch", call, callers),
  "collection.update": (view, { keys: [name], idempotencyKey }) =>
    view
      .collection<Visitor, typeof indexes>(name, { indexes })
      .update("ada", (visitor) => ({ visits: plusOne(visitor?.visits) }), { idempotencyKey }),
  // `add` has no idempotency key. A job's id serves as one, and so does the key of a transaction.
  "queue.add": (view, { keys: [name], idempotencyKey }) =>
    view.queue(name).add("mail", { id: idempotencyKey }),
  "queue.add in a transaction": (view, { keys: [name], idempotencyKey }) =>
    view.transaction((tx) => view.queue(name).in(tx).add("mail"), { idempotencyKey }),
};

function viewOf({ keyspace, view, token }: RecordedCall, callers: Callers): View {
  const whole = callers.connect(token && callers.tenantSecret).keyspace(keyspace);
  return view === undefined ? whole : whole.at(view);
}

/** Makes a call through a new client, which remembers nothing of earlier ones. */
export function makeCall(call: RecordedCall, callers: Callers): Promise<unknown> {
  return methods[call.method](viewOf(call, callers), call, callers);
}

/** Makes a transaction whose first run fails at its commit, and whose second run throws. */
export async function abandonCall(call: RecordedCall, callers: Callers): Promise<void> {
  const soldOut = new Error("sold out");
  const runs = [conflictOnce(call, callers), () => Promise.reject(soldOut)];
  await transaction(viewOf(call, callers), call, async () => runs.shift()?.()).catch((error) => {
    if (error !== soldOut) throw error;
  });
}
