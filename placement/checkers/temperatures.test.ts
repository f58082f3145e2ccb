import { describe, expect, it } from "vitest";
import type { Model } from "../model/model.ts";
import { complete } from "../model/steps.ts";
import { TemperatureTracker } from "../model/temperatures.ts";
import { applyCommand } from "../state/apply/apply.ts";
import { mergedRow } from "../state/apply/tiers.ts";
import { Tables } from "../state/tables.ts";
import { tierOfShard } from "../state/tiers.ts";
import { modelOf } from "../testing/model-fixture.ts";
import { checkTemperatures } from "./temperatures.ts";

const [minute, hour] = [60_000, 3_600_000];

/** Two shards of an `auto` keyspace under the default settings, with the real tracker, checker and state. */
class Fixture {
  readonly #base: Model;
  readonly #tables: Tables;
  #tracker = new TemperatureTracker();
  #nowMs = 0;
  #moves = 0;
  /** The changes of tier so far. */
  readonly changes: string[] = [];

  constructor(partition: "hash" | "range", coldLabel = "cold") {
    const shards = [1, 2].map((id) => ({ id, on: [1] }));
    this.#base = modelOf(2, shards, { labels: (node) => ({ tier: node === 2 ? coldLabel : "warm" }) });
    const { state } = this.#base;
    this.#tables = new Tables(state, { put: () => {}, delete: () => {} });
    const defaultKeyspace = { shards: 2, replicas: 1, partition };
    state.cluster = { id: "c", name: "test", createdMicros: 0, version: 5, defaultKeyspace, secret: "" };
    state.keyspaces.set(1, { id: 1, name: "k", partition, slots: 0, replicas: 1, tier: "auto" });
    for (const { id, descriptor } of this.#base.shards.values()) state.shards.set(id, { descriptor });
  }

  get tiers(): string[] {
    return [1, 2].map((id) => tierOfShard(this.#base.state, id));
  }

  moveReplicas(): void {
    this.#moves += 1;
  }

  setColdAfter(ms: number): void {
    Object.assign(this.#base, { settings: { ...this.#base.settings, cold_after_ms: ms } });
  }

  changeLeader(): void {
    this.#tracker = new TemperatureTracker();
  }

  /** Shard 1 has this temperature, or no leader if it is undefined. Shard 2 is idle. */
  run(durationMs: number, temperature: number | undefined, cachedReads = 0): void {
    const keyspace = this.#base.state.keyspaces.get(1)!;
    const shards = [...this.#base.shards].map(([id, { lead, ...shard }]) => {
      const writesPerSecond = id === 1 ? temperature : 0;
      const readsPerSecond = id === 1 ? cachedReads : 0;
      const report =
        writesPerSecond === undefined ? {} : { lead: { ...lead!, writesPerSecond, readsPerSecond } };
      const descriptor = { ...shard.descriptor, epoch: { version: 1, confVersion: 1 + this.#moves } };
      return [id, { ...shard, descriptor, keyspace, ...report }] as const;
    });
    const stepMs = Math.min(durationMs / 4, 10 * minute);
    for (let ms = 0; ms <= durationMs; ms += stepMs) {
      const model = { ...this.#base, nowMs: this.#nowMs + ms, shards: new Map(shards) };
      for (const command of checkTemperatures({
        ...model,
        tierUnits: complete(this.#tracker.update(model)),
      })) {
        applyCommand(this.#tables, command, 0);
        if (command.name === "shards.tier") this.changes.push(command.reason);
      }
    }
    this.#nowMs += durationMs;
  }
}

describe("under the tier auto", () => {
  it("a shard cools after a quiet day and returns after busy minutes, with the numbers in the reason", () => {
    const f = new Fixture("range");
    f.run(23 * hour, 0.5);
    expect(f.tiers).toEqual(["warm", "warm"]);
    f.run(2 * hour, 0.5);
    expect(f.tiers).toEqual(["cold", "cold"]);
    f.run(4 * minute, 50);
    expect(f.tiers).toEqual(["cold", "cold"]);
    f.run(2 * minute, 50);
    expect(f.tiers).toEqual(["warm", "cold"]);
    expect(f.changes.at(-1)).toBe(
      "shard 1 becomes warm: it has been at or above warm_qps (10) for warm_after_ms (300000); its temperature is 50.0 writes and disk reads per second",
    );
    f.run(23 * hour, 0);
    expect(f.tiers).toEqual(["warm", "cold"]);
  });

  it("a shard whose many reads all hit memory stays warm, because it would return after the move", () => {
    const [few, many] = [new Fixture("range"), new Fixture("range")];
    few.run(25 * hour, 0, 5);
    many.run(48 * hour, 0, 100);
    expect([few.tiers[0], many.tiers[0]]).toEqual(["cold", "warm"]);
  });

  it("neither a rate between the thresholds nor short bursts change a tier", () => {
    const f = new Fixture("range");
    f.run(48 * hour, 5);
    expect(f.tiers[0]).toBe("warm");
    f.run(25 * hour, 0);
    f.run(48 * hour, 5);
    for (let i = 0; i < 20; i++) {
      f.run(2 * minute, 1000);
      f.run(3 * minute, 0);
    }
    expect(f.changes.filter((reason) => reason.startsWith("shard 1"))).toHaveLength(1);
  });

  it("a stray burst delays cooling a little, and a busy period restarts the day", () => {
    const [stray, busy] = [new Fixture("range"), new Fixture("range")];
    for (const f of [stray, busy]) f.run(23 * hour, 0);
    stray.run(10_000, 20);
    busy.run(6 * minute, 20);
    busy.changeLeader();
    for (const f of [stray, busy]) f.run(22 * hour, 0);
    expect([stray.tiers[0], busy.tiers[0]]).toEqual(["cold", "warm"]);
  });

  it("changes of the placement leader neither hasten nor prevent cooling", () => {
    const f = new Fixture("range");
    const seen = Array.from({ length: 9 }, () => {
      f.changeLeader();
      f.run(4 * hour, 0);
      return f.tiers[0];
    });
    expect(seen).toEqual([...Array(7).fill("warm"), "cold", "cold"]);
  });

  it("a shard does not cool while moves keep discarding its counts of requests", () => {
    const f = new Fixture("range");
    f.setColdAfter(2000);
    f.run(1000, 50);
    for (let i = 0; i < 5; i++) {
      f.moveReplicas();
      f.run(8000, 0);
    }
    expect(f.tiers[0]).toBe("warm");
    f.run(8000, 0);
    expect(f.tiers[0]).toBe("cold");
  });

  it("time without reports does not count as quiet", () => {
    const f = new Fixture("range");
    f.run(48 * hour, undefined);
    expect(f.tiers).toEqual(["warm", "cold"]);
  });

  it("a hash keyspace changes tier only as a whole", () => {
    const f = new Fixture("hash");
    f.run(48 * hour, 5);
    expect(f.tiers).toEqual(["warm", "warm"]);
    f.run(25 * hour, 0);
    expect(f.tiers).toEqual(["cold", "cold"]);
    f.run(6 * minute, 50);
    expect(f.tiers).toEqual(["warm", "warm"]);
  });

  it("nothing cools without cold nodes", () => {
    const f = new Fixture("range", "archive");
    f.run(48 * hour, 0);
    expect(f.changes).toEqual([]);
  });

  it.each([
    { target: { cold: true }, source: { cold: true }, want: { cold: true } },
    { target: { cold: true }, source: { quietMs: 5 }, want: { quietMs: 5 } },
    { target: { quietMs: 9 }, source: { cold: true }, want: { quietMs: 9 } },
    { target: { quietMs: 9 }, source: {}, want: {} },
  ] as const)("a merge of $source into $target inherits $want", ({ target, source, want }) => {
    const { descriptor } = modelOf(1, []).placement;
    expect(mergedRow({ descriptor, ...target }, { descriptor, ...source })).toEqual({ descriptor, ...want });
  });
});
