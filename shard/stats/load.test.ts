import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { testDescriptor } from "../testing/replica-fixture.ts";
import { ShardLoad } from "./load.ts";

const read = { missedMemory: false, shardUs: 20, routerUs: 30, isLocal: false, followsLeader: true };

function setUp(): { load: ShardLoad; split(): void; serve(seconds: number, perSecond: number): void } {
  const clock = new VirtualClock();
  const shard = { descriptor: testDescriptor };
  const load = new ShardLoad(clock, shard, { read: () => {}, work: () => {} });
  return {
    load,
    split: () => {
      shard.descriptor = { ...testDescriptor, epoch: { version: 4, confVersion: 5 } };
    },
    serve: (seconds, perSecond) => {
      for (let second = 0; second < seconds; second++) {
        for (let i = 0; i < perSecond; i++) {
          load.addRead({ ...read, missedMemory: i % 4 === 0 });
          load.sample.add(Uint8Array.of(second));
        }
        clock.advance(1_000);
      }
    },
  };
}

it("a burst raises the average, but is never sustained load", () => {
  const { load, serve } = setUp();
  serve(2, 1_000);
  for (let second = 0; second < 8; second++) {
    expect(load.rates()).toMatchObject({ readsPerSecond: 200, sustainedPerSecond: 0 });
    serve(1, 0);
  }
  serve(3, 0);
  expect(load.rates()).toBeUndefined();
});

it("load is sustained after six seconds, and no longer two seconds after its end", () => {
  const { load, serve } = setUp();
  serve(6, 100);
  expect(load.rates()).toMatchObject({ readsPerSecond: 60, missesPerSecond: 15, sustainedPerSecond: 100 });
  serve(2, 0);
  expect(load.rates()).toMatchObject({ readsPerSecond: 60, sustainedPerSecond: 0 });
});

it("a split discards the rates and the keys of the old range", () => {
  const { load, serve, split } = setUp();
  serve(6, 100);
  split();
  expect([load.rates(), load.sample.keys]).toEqual([undefined, []]);
  serve(1, 10);
  expect(load.rates()).toMatchObject({ version: 4, readsPerSecond: 1 });
});

it("the sample is limited, covers the last six seconds at any rate, and is released when the load ends", () => {
  const { load, serve } = setUp();
  for (const perSecond of [200, 20_000]) {
    serve(10, perSecond);
    const { keys } = load.sample;
    expect(keys).toHaveLength(256);
    expect(new Set(keys.map(({ first }) => first)).size).toBeOneOf([6, 7]);
  }
  serve(12, 0);
  expect([load.rates(), load.sample.keys]).toEqual([undefined, []]);
});

it("divides work by what would move it to another node (R124)", () => {
  const { load, serve } = setUp();
  load.addWrite(2, 0, true);
  load.addRead({ ...read, isLocal: true, followsLeader: false });
  load.addRead({ ...read, followsLeader: false });
  serve(1, 1);
  // The shortest average is over two seconds.
  expect(load.work()).toEqual({ leaderUs: 20, applyUs: 10, remoteReadUs: 10, localReadUs: 6, routerUs: 59 });
});

it("the work of a split's part is known after two seconds, not ten", () => {
  const { load, serve, split } = setUp();
  serve(20, 300);
  split();
  serve(3, 100);
  expect(load.work().leaderUs).toBeCloseTo(100 * read.shardUs);
});
