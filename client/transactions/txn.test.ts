import { expect, it } from "vitest";
import { KvorumError } from "../base/errors.ts";
import { op, when } from "../requests/operations.ts";
import { ClientFixture, problem } from "../testing/fixture.ts";

const transfer = {
  if: [when.revision("{1}a", 5), when.value("{1}b", { n: 1 }), when.absent("{1}c"), when.exists("{1}d")],
  then: [op.increment("{1}n", 2), op.put("{1}a", "x", { ttl: "1s" })],
  else: [op.get("{1}a")],
} as const;

it("a transaction is one request with an idempotency key", async () => {
  const fixture = new ClientFixture();
  fixture.answer = () => ({
    body: { succeeded: true, results: [{ value: 3, revision: 8 }, { revision: 9 }] },
  });
  const result = await fixture.settle(fixture.kv.keyspace("bank").txn(transfer));
  expect(result).toEqual({
    succeeded: true,
    results: [
      { value: 3, revision: 8 },
      { ok: true, revision: 9 },
    ],
  });
  expect(fixture.trail).toEqual(["n1 POST /v1/ks/bank/txn"]);
  expect(fixture.received[0]?.headers.has("idempotency-key")).toBe(true);
  expect(JSON.parse(fixture.received[0]?.body ?? "")).toEqual({
    if: [
      { key: "{1}a", revision: 5 },
      { key: "{1}b", value: '{"n":1}' },
      { key: "{1}c", exists: false },
      { key: "{1}d", exists: true },
    ],
    then: [
      { increment: { key: "{1}n", by: 2 } },
      { put: { key: "{1}a", value: "x", content_type: "text/plain; charset=utf-8", ttl: "1000ms" } },
    ],
    else: [{ get: { key: "{1}a" } }],
  });
});

it("results are decoded by the branch that ran", async () => {
  const fixture = new ClientFixture();
  const item = { value: "x", revision: 5, content_type: "text/plain" };
  fixture.answer = () => ({ body: { succeeded: false, results: [item] } });
  const result = await fixture.settle(fixture.kv.txn(transfer));
  expect(result).toMatchObject({ succeeded: false, results: [{ key: "{1}a", value: "x" }] });
});

it("a cross-shard transaction is rejected and not retried", async () => {
  const fixture = new ClientFixture();
  fixture.answer = () => problem(409, "cross_shard", { outcome: "not_applied" });
  const error = await fixture.settle(fixture.kv.txn(transfer));
  expect(KvorumError.is(error, "cross_shard") && error.attempts.length).toBe(1);
});
