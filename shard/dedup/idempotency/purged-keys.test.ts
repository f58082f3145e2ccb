import { expect, it } from "vitest";
import { encodeCommitStep, encodePurge, encodePurgeRequest, keyAfter, type Purge } from "#proto";
import { ReplicaFixture } from "../../testing/replica-fixture.ts";

const dayMs = 86_400_000;
const keyOf = (name: string | number): Uint8Array => Buffer.from(`k${name}`.padEnd(500, "."));
const only = (key: Uint8Array): Purge => ({ span: { start: key, end: keyAfter(key) }, inSlots: undefined });
const commandOf = (purge: Purge) => encodePurge({ ...purge, erasesCopies: true, erasesResults: true });

it("R120: a shard knows its purged values after a restart, and suspects all beyond its limit", () => {
  const replica = new ReplicaFixture();
  const mayInclude = (name: string | number, revision: number, micros = 10_000) =>
    replica.machine.idempotency.purgedKeys.mayInclude(keyOf(name), revision, micros, dayMs);
  replica.apply(100, commandOf(only(keyOf(0))));
  replica.reload();
  expect([mayInclude(0, 99), mayInclude(0, 101), mayInclude("other", 99)]).toEqual([true, false, false]);

  for (let i = 1; i <= 50; i++) replica.apply(100 + i, commandOf(only(keyOf(i))));
  replica.reload();
  expect([mayInclude(0, 99), mayInclude("other", 99), mayInclude("other", 149)]).toEqual([true, true, false]);
  const twoDaysMicros = 2_000 * dayMs;
  expect([mayInclude("other", 99, twoDaysMicros), mayInclude(50, 99, twoDaysMicros)]).toEqual([false, true]);
});

it("R11: the purge of results and its check keep their bytes", () => {
  const purge = commandOf(only(Buffer.from("k")));
  const check = { kind: "check_purge", revision: 7 } as const;
  const hex = [purge, encodeCommitStep(check)].map((bytes) => Buffer.from(bytes).toString("hex"));
  expect(hex).toEqual(["964fc4016bc4026b00c0c3c3", "920607"]);
  const slice = { ...only(Buffer.from("k")), untilMicros: 7 };
  const bounded = [commandOf(slice), encodePurgeRequest({ shard: 1, version: 2, keyspace: 3, ...slice })];
  expect(bounded.map((bytes) => Buffer.from(bytes).toString("hex"))).toEqual([
    "974fc4016bc4026b00c0c3c307",
    "97010203c4016bc4026b00c007",
  ]);
});
