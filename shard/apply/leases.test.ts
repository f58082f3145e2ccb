import { expect, it } from "vitest";
import {
  contentTypeBytesMax,
  decodeValueRow,
  emptyTxn,
  encodeTxn,
  leaseIdOfHex,
  type StoredValue,
  type TxnOp,
} from "#proto";
import { readKey } from "../store/user-rows.ts";
import { bytes, putOp, responseOf } from "../testing/commit-steps.ts";
import { ReplicaFixture, testCommand } from "../testing/replica-fixture.ts";

const key = bytes("k");
const lease = leaseIdOfHex("ab".repeat(16));

/** Applies the ops to "k" in one transaction, whose first revision is 100. */
function run(...ops: readonly TxnOp[]): { response: unknown; stored: StoredValue | undefined } {
  const replica = new ReplicaFixture();
  const body = encodeTxn({ ...emptyTxn, then: ops }, (encoded) => encoded);
  const response = responseOf(replica.one(100, testCommand({ operation: { kind: "txn", body } })));
  const { row } = readKey(replica.engine, 1, key, 0);
  return { response, stored: row && decodeValueRow(row) };
}

it("R12: a change of members fails if their row is absent or has another format", () => {
  const change = { kind: "members", key, add: [key], remove: [] } as const;
  for (const ops of [[change], [putOp("k", "text"), change]])
    expect(run(...ops).response).toMatchObject({ kind: "aborted", rejection: { reason: "not_found" } });
});

const longest = "x".repeat(contentTypeBytesMax);

it.each([
  ["gains its creation index", "a/b", "a/b; created=100"],
  ["keeps the creation index that it has", "a/b; created=7", "a/b; created=7"],
  ["keeps a content type that has no room for one", longest, longest],
])("R38, R63: a key that outlives its lease %s", (_, before, after) => {
  const put = {
    kind: "put",
    key,
    value: bytes("v"),
    contentType: before,
    lease,
    outlivesLease: true,
  } as const;
  const { stored } = run(put, { kind: "evict", key, lease });
  expect([stored?.contentType, stored?.revision, stored?.lease]).toEqual([after, 101, undefined]);
});
