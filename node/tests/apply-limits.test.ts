// @module-tag slow
import { beforeAll, expect, it } from "vitest";
import { emptyTxn, keyBytesMax, leaseKeysMax, noBytes, prefixEnd, type TxnOp } from "#proto";
import type { UndoOutcome } from "#router/routing";
import { hourMs, LeaseCluster, put as leasedPut } from "../testing/leases.ts";
import { bytes, of, TxnCluster } from "../testing/txn-cluster.ts";

const value = Buffer.alloc(8 * 2 ** 20);
const keysOf = (prefix: string, count: number) =>
  Array.from({ length: count }, (_, i) => bytes(`${prefix}${i}`));
const remove = (key: Uint8Array): TxnOp => ({ kind: "delete", key });
/** With history, a change of all these keys exceeds the limit of rewritten bytes. */
const large = keysOf("a", 9);
const other: TxnOp = { kind: "put", key: bytes("z"), value: bytes("1"), contentType: "" };

let cluster: TxnCluster;
let sinceMicros: number;
let lease: string;

const present = () => large.filter((key) => cluster.get(key.toString()).kind === "found").length;

beforeAll(() => {
  cluster = new TxnCluster("range", 1, 1);
  cluster.admin("config.set", { changes: { max_value_bytes: value.length } });
  cluster.setHistory(3_600_000);
  cluster.clock.advance(1_000);
  sinceMicros = cluster.clock.wallMicros();
  const { leases } = cluster.any.services;
  const granted = cluster.wait<Parameters<Parameters<typeof leases.grant>[1]>[0]>("grant", (done) =>
    leases.grant({ ttlMs: 3_600_000, timeoutMs: 5_000 }, done),
  );
  lease = granted.kind === "failed" ? expect.unreachable() : granted.lease;
  for (const key of large)
    expect(cluster.execute(of({ kind: "put", key, value, contentType: "", lease })).kind).toBe("applied");
});

it.each([
  ["in one shard", large.map(remove)],
  ["at its home", [...large.map(remove), other]],
  ["at another shard", [other, ...large.map(remove)]],
])("R115: a transaction that exceeds a limit %s names it, and applies nothing", (name, ops) => {
  expect(cluster.execute(of(...ops), { id: name.replaceAll(" ", "-") })).toMatchObject({
    code: "request_too_large",
    outcome: "not_applied",
    detail: expect.stringContaining("rewrites more than 64 MiB of stored values in one shard"),
  });
  cluster.settle();
  expect(cluster.values("z")).toEqual([undefined]);
});

it("R115: the gets of a batch share one limit, although it runs in slices", () => {
  const keys = keysOf("b", 12);
  for (const key of keys) cluster.put(key.toString(), value.subarray(0, 2 ** 20));
  const ops = [...keys.map((key): TxnOp => ({ kind: "get", key })), remove(bytes("b0"))];
  const outcome = cluster.execute({ ...emptyTxn, then: ops, mode: "independent" });
  const kinds = outcome.kind === "applied" ? outcome.results.map(({ kind }) => kind) : [];
  expect(kinds).toEqual([...Array(4).fill("found"), ...Array(8).fill("rejected"), "deleted"]);
});

it("R62, R115: the keys of a lease are deleted together, beyond the limit", () => {
  const revoked = cluster.wait("revoke", (done) =>
    cluster.any.services.leases.revoke({ lease, timeoutMs: 5_000 }, done),
  );
  expect(revoked).not.toMatchObject({ kind: "failed" });
  expect(present()).toBe(0);
});

it("R78, R115: an undo reverts a transaction whose keys have grown beyond the limit", () => {
  const keys = keysOf("c", 9);
  const attribution = { by: "bad", action: "" };
  const put = (key: Uint8Array, content: Uint8Array): TxnOp => ({
    kind: "put",
    key,
    value: content,
    contentType: "",
  });
  cluster.execute(of(...keys.map((key) => put(key, noBytes))), { attribution });
  for (const key of keys) cluster.execute(of(put(key, value)), { attribution });
  const range = { start: bytes("c"), end: prefixEnd(bytes("c")) ?? noBytes };
  const intent = { keyspace: "default", range, sinceMicros, by: "bad", isDryRun: false, timeoutMs: 30_000 };
  const page = cluster.wait<UndoOutcome>("undo", (done) => cluster.front.services.undo(intent, done));
  expect(page).toMatchObject({ keys: Array(9).fill({ result: "deleted" }) });
});

it("R115: a list whose check exceeds the limit of loaded bytes is pruned in halves", () => {
  const leased = new LeaseCluster();
  leased.admin("keyspaces.create", { name: "gone", shards: 1 });
  const full = leased.grant(hourMs);
  const keys = Array.from({ length: leaseKeysMax }, (_, i) => `${i}`.padEnd(keyBytesMax, "k"));
  const attach = { then: keys.map((key) => leasedPut(key, { lease: full, keyspace: "gone" })) };
  leased.until("the keys are attached", () => leased.execute(attach).kind === "applied");
  leased.admin("keyspaces.delete", { name: "gone" });
  leased.clock.advance(1_000);
  expect(leased.attach(full, ["new"])).toMatchObject({ kind: "applied" });
});

it("R82, R115: a standby rejects a batch of its replayer beyond the limit, and keeps its position", () => {
  for (const key of large) cluster.execute(of({ kind: "put", key, value, contentType: "" }));
  const { standby } = cluster.any.services;
  cluster.wait("enter", (done) => standby.enter({}, 20_000, done));
  const position = { id: "a", serial: 1, phase: "following" } as const;
  const apply = (keys: Uint8Array[]) => {
    const ops = keys.map((key) => ({ ...remove(key), keyspace: "default" }));
    return cluster.wait("apply", (done) => standby.apply({ revision: 0, position, ops }, 20_000, done));
  };
  expect(apply(large)).toMatchObject({ code: "request_too_large" });
  expect(apply(large.slice(5))).toEqual({ revision: expect.any(Number) });
  expect(present()).toBe(5);
});
