// @module-tag slow
import { describe, expect, it } from "vitest";
import type { Change } from "#proto";
import { type Random, seededRandom } from "#runtime";
import { everything, TestWatcher, WatchFixture } from "../../testing/watch-fixture.ts";
import { decodeToken, tokenCharsMax } from "./token.ts";

const name = ({ key, revision }: Change): string => `${Buffer.from(key)}@${revision}`;
const keysOf = (count: number) => Array.from({ length: count }, (_, i) => `k${String(i).padStart(3, "0")}`);
/** Three silent replicas fail a long poll in this time, and the next progress event reports that. */
const reportedMs = 20_000;

/** A client that resumes from its last token, and keeps all that it has received. */
class Client {
  readonly fixture: WatchFixture;
  readonly connections: TestWatcher[];

  constructor(boundaries: readonly string[], random = seededRandom(1)) {
    this.fixture = new WatchFixture(random, boundaries);
    this.connections = [new TestWatcher(this.fixture, everything)];
    this.fixture.clock.advance(1_000);
  }

  get current(): TestWatcher {
    return this.connections.at(-1)!;
  }

  get token(): string {
    return this.connections.flatMap(({ received }) => received).at(-1)!.token;
  }

  get behind() {
    const progress = this.current.received.findLast(({ event }) => event.kind === "progress")?.event;
    return progress?.kind === "progress" ? progress.behind : undefined;
  }

  get delivered(): string[] {
    return this.connections.flatMap(({ changes }) => changes.map(name)).sort();
  }

  get written(): string[] {
    return this.fixture.changes.map(name).sort();
  }

  reconnect(): void {
    this.current.close();
    this.connections.push(
      new TestWatcher(this.fixture, everything, this.token, false, { timeoutMs: 20_000 }),
    );
  }

  setDown(isDown: boolean, ...keys: string[]): void {
    for (const key of keys) this.fixture.shardOf(key).isDown = isDown;
  }

  putEach(keys: readonly string[]): void {
    for (const key of keys) {
      this.fixture.put(key);
      this.fixture.clock.advance(5);
    }
    this.fixture.clock.advance(5_000);
  }
}

describe.each([3, 100])("R111: a plain watch of %i shards, one of which is unavailable", (shards) => {
  const keys = keysOf(shards);
  const [first = "", down = "", next = "", ...others] = keys;
  const healthy = [first, next, ...others];
  const inOutage = (): Client => {
    const client = new Client(keys.slice(1));
    client.putEach(keys);
    client.setDown(true, down);
    client.fixture.clock.advance(reportedMs);
    return client;
  };

  it("delivers the others' changes for minutes, names the range, and misses nothing when it returns", () => {
    const client = inOutage();
    for (let round = 0; round < 3; round++) {
      client.putEach(healthy);
      expect(client.delivered).toEqual(client.written);
      client.fixture.clock.advance(30_000);
    }
    expect(client.behind).toEqual([{ shard: 2, keys: { start: Buffer.from(down), end: Buffer.from(next) } }]);
    client.fixture.put(down);
    client.setDown(false, down);
    client.fixture.clock.advance(10_000);
    client.putEach(keys);
    expect([client.delivered, client.behind, client.current.ended]).toEqual([
      client.written,
      undefined,
      undefined,
    ]);
    expect(decodeToken(client.token)?.layout?.heldBack.size).toBe(0);
  });

  it("resumes without it, from a token of before the outage and from one of during it", () => {
    const client = new Client(keys.slice(1));
    client.putEach(keys);
    client.current.close();
    client.fixture.put(down);
    client.setDown(true, down);
    for (let round = 0; round < 2; round++) {
      client.reconnect();
      client.fixture.clock.advance(reportedMs);
      client.putEach(healthy);
      expect(client.delivered).toEqual(
        client.written.filter((one) => one !== name(client.fixture.changes[shards]!)),
      );
      expect(client.behind?.map(({ shard }) => shard)).toEqual([2]);
    }
    client.setDown(false, down);
    client.fixture.clock.advance(10_000);
    expect(client.delivered).toEqual(client.written);
  });

  it("does not resume without it if the shards have changed since the token", () => {
    const client = new Client(keys.slice(1));
    client.current.close();
    client.fixture.split("a", true);
    client.setDown(true, down);
    client.reconnect();
    client.fixture.clock.advance(25_000);
    expect([client.current.ended, client.current.received]).toEqual(["timeout", []]);
  });
});

describe("R111: a plain watch", () => {
  it("passes a merge of two healthy shards while a third is unavailable", () => {
    const client = new Client(["m", "t"]);
    client.setDown(true, "a");
    client.fixture.clock.advance(reportedMs);
    client.current.room = 1;
    client.putEach(["m", "t", "m", "t"]);
    client.fixture.mergeAt("t", true, true);
    client.current.resume(Number.POSITIVE_INFINITY);
    client.putEach(["m", "t"]);
    expect(client.delivered).toEqual(client.written);
  });

  it("catches up in a healthy shard while more shards are unavailable than it polls at once", () => {
    const keys = keysOf(8);
    const client = new Client(keys.slice(1));
    client.current.close();
    client.setDown(true, ...keys.slice(0, 6));
    client.putEach(keys.slice(6));
    client.reconnect();
    client.fixture.clock.advance(reportedMs);
    expect(client.delivered).toEqual(client.written);
  });

  it("ends once none of its shards has responded for a minute, because its node may be cut off", () => {
    const client = new Client(["m"]);
    client.setDown(true, "a", "m");
    client.fixture.clock.advance(70_000);
    expect(client.current.ended).toBe("unavailable");
  });
});

/** Writes, splits, merges and reconnects while shards fail and return. */
function explore(random: Random, shards: number): Client {
  const keys = keysOf(shards);
  const client = new Client(keys.slice(1), random);
  const { fixture } = client;
  const anyKey = (): string => `${keys[random.below(shards)]}${random.below(4)}`;
  const isUp = (key: string): boolean => !fixture.shardOf(key).isDown;
  for (let outage = 0; outage < 2 && client.current.ended !== "compacted"; outage++) {
    const failed = [anyKey(), anyKey()].map((key) => fixture.shardOf(key));
    for (const shard of failed) shard.isDown = true;
    for (let step = 0; step < 400; step++) {
      const key = anyKey();
      if (step === 300) for (const shard of failed) shard.isDown = false;
      // A write just before the failure is not delivered until the shard returns.
      if (isUp(key) || step < 3) fixture.put(key);
      if (isUp(key) && random.chance(0.01)) fixture.split(key, random.chance(0.5));
      const mayMerge = keys.every(
        (other) => isUp(other) || Math.abs(keys.indexOf(other) - Number(key.slice(1, 4))) > 3,
      );
      if (mayMerge && isUp(key) && random.chance(0.01)) fixture.mergeAt(key, random.chance(0.5), true);
      const { ended } = client.current;
      if (ended !== "compacted" && (ended !== undefined || random.chance(0.01))) client.reconnect();
      fixture.clock.advance(random.below(150));
    }
    for (const shard of fixture.shards.values()) shard.isDown = false;
    fixture.clock.advance(reportedMs);
    if (client.current.ended === "timeout") client.reconnect();
    fixture.clock.advance(reportedMs);
  }
  return client;
}

const seeds = Number(process.env["SEEDS"] ?? 1);

it.each([8, 64, 80])(
  "R27, R111: a watch of %i shards delivers each change once through outages",
  (shards) => {
    let heldBack = 0;
    const isUnexercised = (): boolean => shards > 64 && heldBack === 0;
    for (let seed = 0; seed < seeds || (seed < 8 && isUnexercised()); seed++) {
      const client = explore(seededRandom(`${process.env["SEED"] ?? 0}/${seed}`), shards);
      const { delivered, written } = client;
      const tokens = client.connections.flatMap(({ received }) => received.map(({ token }) => token));
      heldBack += tokens.filter((token) => decodeToken(token)!.layout!.heldBack.size > 0).length;
      expect(tokens.every((token) => token.length < tokenCharsMax)).toBe(true);
      if (client.current.ended === "compacted") expect(new Set(delivered).size).toBe(delivered.length);
      else expect(delivered, `seed ${seed}`).toEqual(written);
    }
    if (shards > 64) expect(heldBack).toBeGreaterThan(0);
  },
);
