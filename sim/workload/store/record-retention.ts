/** The check that large results and reads evict no idempotency record (R69). @module */
import { emptyTxn, hasFeature, type TxnOp } from "#proto";
import { type Procedure, sleep, type TxnOutcome, wait } from "#router/routing";
import type { VirtualClock } from "#runtime";
import { Violation } from "../../checker/violation.ts";
import type { Endpoint } from "../../cluster/endpoint.ts";
import { keyOf } from "../router-calls.ts";

const keepPerShard = 8;
const key = keyOf("retained");
/** Each result of this value alone would count as more records than a shard retains. */
const put: TxnOp = { kind: "put", key, value: new Uint8Array(keepPerShard * 1024), contentType: "" };
const get: TxnOp = { kind: "get", key };
/** Covers several reports to placement, whose responses carry the settings and the cluster version. */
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
        ({ router }, respond) =>
          router.admin(request, 5000, ({ kind }) =>
            respond(kind === "ok" && hasFeature(router.clusterVersion(), "separateResults")),
          ),
        done,
      ),
    );
  const execute = (id: string, ...ops: TxnOp[]): Procedure<TxnOutcome | undefined> => {
    const intent = { keyspace: "range", txn: { ...emptyTxn, then: ops }, id, timeoutMs: 5000 };
    return wait((done) => endpoint.request(({ router }, respond) => router.execute(intent, respond), done));
  };
  while ((yield* configure()) !== true) yield* sleep(clock, settingsMs);
  yield* sleep(clock, settingsMs);
  while ((yield* execute("first", put))?.kind !== "applied") yield* sleep(clock, 100);
  for (let i = 0; i < 2; i++) yield* execute(`large-${i}`, put, get);
  for (let i = 0; i < keepPerShard; i++) yield* execute(`read-${i}`, get);
  const retry = yield* execute("first", put);
  if (retry?.kind === "applied" && !retry.replayed)
    throw new Violation(
      "one effect per idempotency key",
      "large results or reads have evicted a record (R69)",
    );
}
