/** The checks that nothing makes a shard forget an idempotency key early (R69), or miss it (R70). @module */
import { emptyTxn, type TxnOp } from "#proto";
import { type KeyOwner, type Procedure, sleep, type TxnOutcome, wait } from "#router/routing";
import type { VirtualClock } from "#runtime";
import { Violation } from "../../checker/violation.ts";
import type { Endpoint } from "../../cluster/endpoint.ts";
import { keyOf, ownerOf } from "../router-calls.ts";

const keepPerShard = 8;
const key = keyOf("retained");
/** Each result of this value alone would count as more records than a shard retains. */
const put = { kind: "put", key, value: new Uint8Array(keepPerShard * 1024), contentType: "" } as const;
const get: TxnOp = { kind: "get", key };
/** Covers several reports to placement, whose responses carry the settings. */
const settingsMs = 1500;

/** Lowers the retention of the whole cluster, so no other client may still retry a request. */
export function* checkRecordRetention(clock: VirtualClock, endpoint: Endpoint): Procedure {
  const request = {
    operation: "config.set",
    parameters: { changes: { idempotency_keep_per_shard: keepPerShard } },
  };
  const configure = (): Procedure<boolean | undefined> =>
    wait((done) =>
      endpoint.request<boolean>(
        ({ router }, respond) => router.admin(request, 5000, ({ kind }) => respond(kind === "ok")),
        done,
      ),
    );
  const execute = (id: string, ops: TxnOp[], owner?: KeyOwner): Procedure<TxnOutcome | undefined> => {
    const intent = { keyspace: "range", txn: { ...emptyTxn, then: ops }, id, owner, timeoutMs: 5000 };
    return wait((done) => endpoint.request(({ router }, respond) => router.execute(intent, respond), done));
  };
  while ((yield* configure()) !== true) yield* sleep(clock, settingsMs);
  yield* sleep(clock, settingsMs);
  while ((yield* execute("first", [put]))?.kind !== "applied") yield* sleep(clock, 100);
  for (let i = 0; i < 2; i++) yield* execute(`large-${i}`, [put, get]);
  for (let i = 0; i < keepPerShard; i++) yield* execute(`read-${i}`, [get]);
  const retry = yield* execute("first", [put]);
  if (isFresh(retry) || (retry?.kind === "failed" && retry.code === "idempotency_expired"))
    throw violation("large results or reads have evicted a record (R69)");

  const small: TxnOp = { ...put, value: new Uint8Array(1) };
  for (let i = 0; i <= keepPerShard; i++) yield* execute(`other-${i}`, [small]);
  if (isFresh(yield* execute("first", [put]))) throw violation("other keys have displaced a key (R69)");

  const pay = (to: string) => execute("payment", [{ ...small, key: keyOf(to) }], ownerOf("payment"));
  const payments = [yield* pay("retained-a"), yield* pay("retained-b")];
  if (payments.every(isFresh)) throw violation("transactions with different keys have both committed (R70)");
}

function isFresh(outcome: TxnOutcome | undefined): boolean {
  return outcome?.kind === "applied" && !outcome.replayed;
}

function violation(detail: string): Violation {
  return new Violation("one effect per idempotency key", detail);
}
