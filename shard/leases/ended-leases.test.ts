import { expect, it } from "vitest";
import { encodeKey, leaseIdOfHex, leaseRowKey, noBytes } from "#proto";
import { VirtualClock } from "#runtime";
import { ReplicaFixture, testCommand, testDescriptor } from "../testing/replica-fixture.ts";
import { EndedLeases } from "./ended-leases.ts";

it("R62: a search ends with the leadership, and the next one finds the lease that has ended", () => {
  const shard = { ...testDescriptor, start: noBytes, end: noBytes };
  const replica = new ReplicaFixture(shard);
  const lease = leaseIdOfHex("ab".repeat(16));
  replica.one(1, testCommand({ key: encodeKey(leaseRowKey("members", lease), "hash", 16) }));
  const clock = new VirtualClock();
  let isLed = true;
  const led = { groups: () => [shard.id], descriptorOf: () => (isLed ? shard : undefined) };
  const leases = new EndedLeases(replica.engine, clock, led);
  const reported: string[] = [];
  leases.start(shard.keyspace, (ended) => reported.push(ended));
  isLed = false;
  clock.advance(100);
  expect([reported, clock.pending]).toEqual([[], 0]);
  isLed = true;
  leases.search(shard.id);
  clock.advance(100);
  expect(reported).toEqual([lease]);
});
