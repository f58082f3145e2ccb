import { describe, expect, it } from "vitest";
import { formatTime } from "#proto/times";
import { markerName, segmentName } from "../archive/objects.ts";
import { openArchive } from "../archive/reader.ts";
import { sleep } from "../base/environment.ts";
import { ClusterError } from "../base/errors.ts";
import { stateAt } from "../testing/archive-state.ts";
import { type Fault, Fixture, type Process, pick } from "../testing/archiver-fixture.ts";
import type { ArchiverOptions } from "./appender.ts";

async function started(options: Partial<ArchiverOptions> = {}): Promise<[Fixture, Process]> {
  const fixture = new Fixture();
  const process = fixture.start(options);
  await fixture.load(2_000);
  return [fixture, process];
}

describe("an archiver (R80)", () => {
  it("is never a second behind, and archives the last write when it is stopped", async () => {
    const [fixture, process] = await started();
    await fixture.load(2_000, async () =>
      expect(fixture.ageMs(await openArchive(fixture.store))).toBeLessThan(1_000),
    );
    fixture.cluster.write([{ keyspace: "default", key: "last", value: "final" }]);
    process.archiver.stop();
    await fixture.run(1_000);
    expect(process.end).toBe("stopped");
    expect(await stateAt(await fixture.check(), "latest")).toMatchObject({ default: { last: "final" } });
  });

  /** Starts an archiver whose feeds deliver each event `delay.ms` late. */
  async function startedWithDelay(): Promise<[Fixture, Process, { ms: number }]> {
    const fixture = new Fixture();
    const { cluster, clock } = fixture;
    const feed = cluster.feed.bind(cluster);
    const delay = { ms: 0 };
    async function* delayed(events: AsyncIterable<readonly string[]>): AsyncIterable<readonly string[]> {
      for await (const lines of events) {
        if (delay.ms > 0) await sleep(clock, delay.ms);
        yield lines;
      }
    }
    cluster.feed = async (...args) => delayed(await feed(...args));
    const process = fixture.start();
    await fixture.load(2_000);
    await fixture.run(1_000);
    return [fixture, process, delay];
  }

  it("waits at a stop for a write that its feed delivers after more than an interval", async () => {
    const [fixture, process, delay] = await startedWithDelay();
    delay.ms = 700;
    fixture.cluster.write([{ keyspace: "default", key: "last", value: "final" }]);
    process.archiver.stop();
    await fixture.run(5_000);
    expect(process.end).toBe("stopped");
    expect(await stateAt(await fixture.check(), "latest")).toMatchObject({ default: { last: "final" } });
  });

  it("waits at a stop for the base of a keyspace that has just been created", async () => {
    const [fixture, process] = await started();
    fixture.cluster.create("new");
    fixture.cluster.write([{ keyspace: "new", key: "last", value: "final" }]);
    process.archiver.stop();
    await fixture.run(5_000);
    expect(process.end).toBe("stopped");
    expect(await stateAt(await fixture.check(), "latest")).toMatchObject({ new: { last: "final" } });
  });

  it("fails at a stop if the last writes do not arrive, and names the end of the archive", async () => {
    const [fixture, process, delay] = await startedWithDelay();
    delay.ms = 60_000;
    fixture.cluster.write([{ keyspace: "default", key: "last", value: "final" }]);
    process.archiver.stop();
    await fixture.run(5_000);
    const { tail } = await fixture.check();
    expect(process.end).toContain(`no time after ${formatTime(tail!.head.untilMicros)} is restorable`);
    // A waiting archiver takes over at once.
    expect(tail?.head.pauseMs).toBe(0);
  });

  it("writes few segments for an idle cluster, and reports little lag", async () => {
    const [fixture, { archiver }] = await started({ intervalMs: 2_000 });
    const before = fixture.writes;
    await fixture.run(120_000);
    expect(fixture.writes - before).toBeLessThan(10);
    expect(archiver.status.lagMs).toBeLessThan(6_500);
  });

  it("rarely advances idle shards, and still archives the next write within a second, or at a stop", async () => {
    const fixture = new Fixture();
    const { cluster } = fixture;
    cluster.create("other");
    const process = fixture.start();
    await fixture.run(15_000);
    const before = cluster.idleProgress;
    await fixture.run(20_000);
    expect(cluster.idleProgress - before).toBeLessThanOrEqual(2 * 5);
    for (const value of ["1", "2", "3", "final"]) {
      await fixture.run(13_100);
      cluster.write([{ keyspace: "default", key: "a", value }]);
      if (value === "final") process.archiver.stop();
      await fixture.run(1_000);
      expect(await stateAt(await fixture.check(), "latest")).toEqual({ default: { a: value }, other: {} });
    }
    expect([process.end, process.archiver.status.errors]).toEqual(["stopped", { store: 0, cluster: 0 }]);
  });

  it("logs the shard that stops a feed, reports the lag, and loses nothing when it returns", async () => {
    const fixture = new Fixture();
    const { cluster, clock } = fixture;
    const feed = cluster.feed.bind(cluster);
    let isDown = false;
    async function* stalling(events: AsyncIterable<readonly string[]>): AsyncIterable<readonly string[]> {
      for await (const lines of events) {
        for (; isDown; await sleep(clock, 4_000)) yield ['{"type":"progress","time":1}'];
        yield lines;
      }
    }
    cluster.feed = async (...args) => {
      if (isDown) throw new ClusterError("unavailable", "shard 3 is down", { code: "timeout" });
      return stalling(await feed(...args));
    };
    const { archiver } = fixture.start();
    await fixture.run(12_000);
    isDown = true;
    await fixture.load(20_000);
    expect(fixture.logged).toContain("the feed of keyspace default: shard 3 is down; retrying");
    expect(archiver.status.lagMs).toBeGreaterThan(20_000);
    isDown = false;
    await fixture.load(6_000);
    const archive = await fixture.check();
    expect([archive.gaps(), fixture.ageMs(archive) < 1_000]).toEqual([[], true]);
  });

  it("reports no stall when a feed repeats its time after a pause for the byte rate (R85)", async () => {
    const fixture = new Fixture();
    const { cluster, clock } = fixture;
    const feed = cluster.feed.bind(cluster);
    let pauseMs = 0;
    async function* pausing(events: AsyncIterable<readonly string[]>): AsyncIterable<readonly string[]> {
      for await (const lines of events) {
        if (pauseMs > 0) {
          await sleep(clock, pauseMs);
          pauseMs = 0;
          yield ['{"type":"progress","time":1}'];
        }
        yield lines;
      }
    }
    cluster.feed = async (...args) => pausing(await feed(...args));
    fixture.start();
    await fixture.run(12_000);
    pauseMs = 12_000;
    await fixture.load(16_000);
    expect(fixture.logged.filter((line) => line.includes("retrying"))).toEqual([]);
    expect([pauseMs, fixture.ageMs(await fixture.check()) < 1_000]).toEqual([0, true]);
  });

  it.each<Fault>(["fail before", "fail after", "kill after"])(
    "survives a %s at any write",
    { tags: ["slow"] },
    async (fault) => {
      const options = { baseEveryMs: 1_000, keepMs: 500 };
      for (let at = 1; at <= 24; at++) {
        const fixture = new Fixture(at);
        fixture.fault = (write) => (write === at ? fault : undefined);
        let process = fixture.start(options);
        await fixture.load(4_400, async () => {
          if (!process.isKilled) return;
          await fixture.check();
          process = fixture.start(options);
        });
        expect(fixture.writes).toBeGreaterThan(at);
        process.isKilled = true;
        fixture.start();
        await fixture.load(1_000);
        const archive = await fixture.check();
        expect([archive.gaps(), fixture.orphans(archive)]).toEqual([[], []]);
        expect(archive.index.firstSegment).toBeGreaterThan(1);
        expect(fixture.ageMs(archive)).toBeLessThan(1_000);
      }
    },
  );

  it("holds a bounded amount while the store is down, and then catches up without a gap", {
    tags: ["slow"],
  }, async () => {
    const [fixture, { archiver }] = await started();
    fixture.fault = () => "fail before";
    await fixture.load(1_000);
    const value = "v".repeat(2 ** 20);
    await fixture.load(4_000, () => fixture.cluster.write([{ keyspace: "default", key: "big", value }]));
    expect(fixture.cluster.delivered).toBeLessThan(10 * 2 ** 20);
    expect(archiver.status.lagMs).toBeGreaterThan(4_000);
    expect(archiver.status.errors.store).toBeGreaterThan(0);
    fixture.fault = () => undefined;
    await fixture.run(6_000);
    const archive = await openArchive(fixture.store);
    expect([archive.gaps(), archiver.status.lagMs < 5_000]).toEqual([[], true]);
    expect(fixture.cluster.delivered).toBeGreaterThan(20 * 2 ** 20);
  });

  it.each<[string, (fixture: Fixture) => Promise<unknown> | undefined]>([
    ["dropped changes", ({ cluster }) => void cluster.compact("default")],
    ["was recovered", ({ cluster }) => void cluster.recover()],
    ["other: it was created", ({ cluster }) => void cluster.create("other")],
    ["users: it was created", ({ cluster }) => void cluster.create("users")],
    ["users: it was deleted", ({ cluster }) => void cluster.delete("users")],
    [
      "created and deleted",
      (fixture) => {
        fixture.cluster.create("brief");
        return fixture.load(400).then(() => fixture.cluster.delete("brief"));
      },
    ],
  ])("records a gap, and keeps the earlier times: %s", async (reason, event) => {
    const fixture = new Fixture();
    fixture.cluster.create("users");
    const first = fixture.start();
    await fixture.load(2_000);
    first.isKilled = true;
    await fixture.load(400);
    await event(fixture);
    await fixture.load(400);
    fixture.start();
    await fixture.load(3_000);
    const archive = await fixture.check();
    expect(archive.gaps()).toMatchObject([{ reason: expect.stringContaining(reason) }]);
    expect(archive.restorableRanges()).toHaveLength(2);
  });

  it("leaves the archive to one of two, and the other takes over", async () => {
    const [fixture, first] = await started();
    const both = [first, fixture.start()];
    await fixture.load(3_000);
    const active = both.filter(({ archiver }) => archiver.status.isActive);
    expect(active).toHaveLength(1);
    for (const process of active) process.isKilled = true;
    await fixture.load(8_000);
    const archive = await fixture.check();
    expect([archive.gaps(), fixture.ageMs(archive) < 1_000]).toEqual([[], true]);
  });

  it("does not append among pruned numbers after another archiver has gone on without it", async () => {
    const options = { baseEveryMs: 5_000, keepMs: 1_000 };
    const [fixture, first] = await started(options);
    first.isCutOff = true;
    const second = fixture.start(options);
    await fixture.load(10_000);
    await fixture.run(55_000);
    first.isCutOff = false;
    await fixture.load(6_000);
    expect([first.archiver.status.isActive, second.archiver.status.isActive]).toEqual([false, true]);
    second.isKilled = true;
    await fixture.load(8_000);
    expect(fixture.ageMs(await fixture.check())).toBeLessThan(1_000);
  });

  it("archives only the keyspace of --keyspace, also after it is re-created", async () => {
    const fixture = new Fixture();
    fixture.cluster.create("users");
    fixture.start({ keyspace: "users" });
    await fixture.load(2_000);
    fixture.cluster.delete("users");
    await fixture.load(1_000);
    fixture.cluster.create("users");
    await fixture.load(2_000);
    const archive = await openArchive(fixture.store);
    expect(archive.restorableRanges()).toHaveLength(2);
    for (const { toMicros } of archive.restorableRanges())
      expect(await stateAt(archive, toMicros)).toEqual({ users: fixture.cluster.stateAt(toMicros)["users"] });
  });

  it.each<[string, (fixture: Fixture) => unknown, Partial<ArchiverOptions>?]>([
    ["is the archive of the cluster", ({ cluster }) => Object.assign(cluster, { cluster: "other" })],
    ["create it with the content", ({ store }) => store.objects.delete(markerName)],
    ["is an archive of all keyspaces", () => {}, { keyspace: "default" }],
    ["ignores If-None-Match", ({ store }) => Object.assign(store, { create: () => Promise.resolve(true) })],
    ["upgrade kvorum", ({ store }) => store.objects.set(markerName, Buffer.from('{"archive":2}'))],
    ["is damaged", ({ store }) => store.objects.set(segmentName(999), Buffer.of(1))],
    ["does not exist", ({ store }) => store.objects.clear(), { keyspace: "absent" }],
  ])("ends without a change if the destination %s", async (message, change, options) => {
    const [fixture, first] = await started();
    first.isKilled = true;
    change(fixture);
    const before = [...fixture.store.objects.keys()];
    const second = fixture.start(options);
    await fixture.run(1_000);
    expect(second.end).toContain(message);
    expect([...fixture.store.objects.keys()]).toEqual(before);
  });

  const seeds = Array.from({ length: Number(process.env["SEEDS"] ?? 8) }, (_, i) => i + 1);
  for (const seed of seeds) {
    it(`restores only true states under random faults, seed ${seed}`, {
      tags: seed > 2 ? ["slow"] : [],
    }, async () => {
      const fixture = new Fixture(seed);
      const { random, cluster } = fixture;
      const options = { baseEveryMs: 3_000, keepMs: pick(random, [2_000, undefined]) };
      const processes = [fixture.start(options)];
      const faults = ["fail before", "fail after", "fail after", "kill after"] as const;
      fixture.fault = () => (random.chance(0.1) ? pick(random, faults) : undefined);
      cluster.faults = 0.02;
      const name = (): string => pick(random, ["p", "q"]);
      const events = [
        () => cluster.create(name()),
        () => cluster.delete(name()),
        () => cluster.compact(pick(random, cluster.names)),
        () => cluster.recover(),
        () => processes.push(fixture.start(options)),
        () => fixture.store.objects.has(markerName) && fixture.check(),
      ];
      await fixture.load(20_000, () => {
        if (processes.every(({ isKilled }) => isKilled)) processes.push(fixture.start(options));
        return random.chance(0.1) && pick(random, events)();
      });
      [fixture.fault, cluster.faults] = [() => undefined, 0];
      processes.push(fixture.start(options));
      await fixture.load(10_000);
      expect(fixture.ageMs(await fixture.check())).toBeLessThan(1_000);
      expect(processes.flatMap(({ end }) => end ?? [])).toEqual([]);
    });
  }
});

describe("an archiver's health (R94)", () => {
  const remove = (fixture: Fixture, pattern: RegExp): void => {
    const names = [...fixture.store.objects.keys()].filter((name) => pattern.test(name));
    expect(names).not.toEqual([]);
    for (const name of names) fixture.store.objects.delete(name);
  };
  const removeIndex = async (fixture: Fixture): Promise<void> => {
    const { tail } = await openArchive(fixture.store);
    expect(tail?.head.index).toBeLessThan(tail?.head.segment ?? 0);
    fixture.store.objects.delete(segmentName(tail?.head.index ?? 0));
  };
  const deletions: [string, (fixture: Fixture) => unknown][] = [
    ["a chunk of the base", (fixture) => remove(fixture, /^bases.*1000001.ndjson/)],
    ["the base", (fixture) => remove(fixture, /^bases/)],
    ["a segment", (fixture) => remove(fixture, /000000000005.ndjson/)],
    ["the segment with the index", removeIndex],
    ["the whole archive", (fixture) => remove(fixture, /./)],
  ];
  /** Neither the last report nor the error of a restore names a time that the objects lack. */
  const checkReport = async ({ cluster, store }: Fixture): Promise<void> => {
    const { restorable, gaps, gap_count: count, damaged } = cluster.reports.at(-1)!;
    expect([damaged, count]).toEqual([false, gaps.length]);
    const archive = await openArchive(store);
    const ends = [restorable!.from, ...gaps.flatMap(({ from, to }) => [from - 1, to + 1]), restorable!.to];
    const advice = await archive.plan(1).then(String, String);
    expect(advice.match(/(?<=restorable: )\S+/g)).toEqual(
      ends
        .filter((_, i) => i % 2 === 0)
        .slice(-8)
        .map(formatTime),
    );
    for (const at of ends) expect(await stateAt(archive, at)).toEqual(cluster.stateAt(at));
  };
  /** Runs until the archiver has said that the archive is damaged, and again until it is healthy. */
  const heals = async (fixture: Fixture, { archiver }: Process): Promise<void> => {
    const problems = new Set<string | undefined>();
    const isHealed = () => archiver.status.problem === undefined && problems.size > 1;
    for (let ms = 0; ms < 120_000 && !isHealed(); ms += 50) {
      if (ms % 1_000 === 0) fixture.cluster.write([{ keyspace: "default", key: "a", value: `${ms}` }]);
      await fixture.run(50);
      problems.add(archiver.status.problem);
    }
    expect(isHealed()).toBe(true);
    expect([...problems].join()).toContain("damaged");
    expect(fixture.logged.join("\n")).toMatch(/is damaged: .* is missing.*stored a base/s);
    await fixture.load(3_000);
    const archive = await fixture.check();
    expect(fixture.ageMs(archive)).toBeLessThan(1_000);
    await fixture.run(11_000);
    expect(fixture.cluster.reports.at(-1)?.loss?.detail).toContain("is missing");
    await checkReport(fixture);
  };
  const running = async (options?: Partial<ArchiverOptions>): Promise<[Fixture, Process]> => {
    const [fixture, process] = await started(options);
    await fixture.load(3_000);
    expect(process.archiver.status.problem).toBeUndefined();
    fixture.logged.length = 0;
    return [fixture, process];
  };

  it.each(deletions)("after %s is deleted, it says so, is not ready, and takes a base", async (_, damage) => {
    const [fixture, process] = await running();
    await damage(fixture);
    await heals(fixture, process);
  });

  it.each(deletions)("it does the same if it was killed just after %s was deleted", async (_, damage) => {
    const [fixture, first] = await running();
    await damage(fixture);
    await fixture.load(1_000);
    first.isKilled = true;
    await heals(fixture, fixture.start());
  });

  it("it does the same if its delayed write has taken the number of a deleted segment", async () => {
    const [fixture, first] = await running();
    first.isCutOff = true;
    await fixture.load(1_000);
    const delayed = segmentName((await openArchive(fixture.store)).tail!.head.segment + 1);
    fixture.start();
    await fixture.load(3_000);
    expect(fixture.store.objects.delete(delayed)).toBe(true);
    first.isCutOff = false;
    await heals(fixture, first);
    expect(fixture.cluster.reports.at(-1)?.loss?.detail).toContain(`the original ${delayed} is missing`);
  });

  it.each(["an idle keyspace's time stands still", "the store rejects writes"])(
    "shows the lag on a clock that is an hour slow, if %s",
    async (cause) => {
      const fixture = new Fixture();
      const { cluster } = fixture;
      fixture.slowMicros = 3_600_000_000;
      cluster.create("idle");
      const feed = cluster.feed.bind(cluster);
      let isStill = false;
      async function* still(events: AsyncIterable<readonly string[]>): AsyncIterable<readonly string[]> {
        for await (const lines of events) yield isStill ? ['{"type":"progress","time":1}'] : lines;
      }
      cluster.feed = async (...args) => (args[0] === "idle" ? still(await feed(...args)) : feed(...args));
      const { archiver } = fixture.start();
      await fixture.run(70_000);
      expect(archiver.status.problem).toBeUndefined();
      if (cause.includes("store")) fixture.fault = () => "fail before";
      else isStill = true;
      cluster.write([{ keyspace: "default", key: "a", value: "1" }]);
      await fixture.run(70_000);
      expect(archiver.status.problem).toBe("the archive is not recent");
    },
  );

  it("finds a loss only once, and keeps the base that a lost one was to replace", async () => {
    const options = { baseEveryMs: 20_000, keepMs: 25_000 };
    const [fixture, first] = await running(options);
    await fixture.load(20_000);
    const [older, newer] = (await openArchive(fixture.store)).index.spans[0]!.bases;
    remove(fixture, new RegExp(newer!.name));
    await fixture.load(10_000, () => expect(first.archiver.status.problem).toBeUndefined());
    first.isKilled = true;
    fixture.start(options);
    await fixture.load(15_000);
    expect(fixture.logged.filter((line) => line.includes("is damaged"))).toHaveLength(1);
    const archive = await fixture.check();
    expect(archive.index.spans[0]?.bases.map(({ name }) => name)).toContain(older!.name);
    await fixture.load(20_000);
    expect((await fixture.check()).index.spans[0]?.bases.map(({ cut }) => cut)).not.toContainEqual(
      expect.anything(),
    );
  });

  it("takes no object that it prunes for a lost one, and logs pruning only after the deletes", {
    tags: ["slow"],
  }, async () => {
    const [fixture] = await running({ baseEveryMs: 1_000, keepMs: 1_000 });
    await fixture.load(62_000);
    expect(fixture.logged.join()).toContain("pruned");
    expect(fixture.logged.join()).not.toContain("damaged");
    fixture.mayDelete = false;
    await fixture.load(400);
    fixture.logged.length = 0;
    await fixture.load(20_000);
    expect(fixture.logged.join()).not.toContain("pruned");
    expect(fixture.cluster.reports.at(-1)?.error).toBe("pruning: denied");
    fixture.mayDelete = true;
    await fixture.load(16_000);
    expect(fixture.logged.join()).toContain("pruned");
    expect(fixture.cluster.reports.at(-1)).not.toHaveProperty("error");
  });

  it("delays no segment for a check or a report that never ends, and is then not ready", {
    tags: ["slow"],
  }, async () => {
    const [fixture, { archiver }] = await running();
    fixture.isStalled = true;
    fixture.cluster.report = () => new Promise(() => {});
    await fixture.load(35_000, () => expect(archiver.status.lagMs).toBeLessThan(1_000));
    await fixture.run(900_000);
    expect(archiver.status.problem).toContain("no recent check");
  });

  const seeds = Array.from({ length: Number(process.env["SEEDS"] ?? 3) }, (_, i) => i + 1);
  for (const seed of seeds) {
    it(`reports only true states after random deletions and kills, seed ${seed}`, {
      tags: seed > 1 ? ["slow"] : [],
    }, async () => {
      const fixture = new Fixture(seed);
      const { random, cluster, store } = fixture;
      const options = { baseEveryMs: 8_000, keepMs: pick(random, [100_000, undefined]) };
      let process = fixture.start(options);
      await fixture.load(3_000);
      const events = [
        () =>
          store.objects.delete(
            pick(
              random,
              [...store.objects.keys()].filter((name) => name !== markerName),
            ),
          ),
        () => cluster.create(pick(random, ["p", "q"])),
        () => {
          process.isKilled = true;
          process = fixture.start(options);
        },
      ];
      await fixture.load(20_000, () => random.chance(0.1) && pick(random, events)());
      // An archive that has lost every index is left to its operator.
      if (process.end?.includes("repair it from a copy")) {
        store.objects.clear();
        process = fixture.start(options);
      }
      await fixture.run(120_000);
      expect([process.end, process.archiver.status.problem]).toEqual([undefined, undefined]);
      process.archiver.stop();
      await fixture.run(5_000);
      await checkReport(fixture);
      await fixture.check();
    });
  }

  it("costs an idle archive eight reads and six reports a minute", async () => {
    const [fixture] = await running();
    await fixture.run(60_000);
    const before = [fixture.reads, fixture.cluster.reports.length] as const;
    await fixture.run(60_000);
    expect([fixture.reads - before[0], fixture.cluster.reports.length - before[1]]).toEqual([8, 6]);
  });

  it("leaves a deleted archive to the archiver that writes it, and ends if another archive replaces it", async () => {
    const [fixture, first] = await running();
    const second = fixture.start();
    await fixture.load(2_000);
    await fixture.run(40_000);
    remove(fixture, /./);
    await fixture.run(100_000);
    await fixture.load(2_000);
    expect([first, second].filter(({ archiver }) => archiver.status.isActive)).toHaveLength(1);
    expect(fixture.ageMs(await fixture.check())).toBeLessThan(1_000);
    fixture.store.objects.set(markerName, Buffer.from(`{"archive":1,"id":"${"0".repeat(32)}"}`));
    await fixture.run(31_000);
    expect(`${first.end} ${second.end}`).toContain("now holds another archive");
  });

  it("takes one base of each keyspace on request, and reports its stop", async () => {
    const [fixture, process] = await running();
    fixture.cluster.create("users");
    await fixture.run(60_000);
    fixture.cluster.baseRequest = 7;
    await fixture.run(15_000);
    expect(fixture.cluster.baseRequest).toBeUndefined();
    await fixture.run(30_000);
    expect((await fixture.check()).index.spans.map(({ bases }) => bases.length)).toEqual([2, 2]);
    process.archiver.stop();
    await fixture.run(3_000);
    expect([process.end, fixture.cluster.reports.at(-1)]).toMatchObject([
      "stopped",
      { stopped: true, gap_count: 1 },
    ]);
  });

  it("archives a cluster that takes no reports, says so once, and reports once it takes them", async () => {
    const fixture = new Fixture();
    fixture.cluster.rejectsReports = true;
    const { archiver } = fixture.start({ keyspace: "default" });
    expect(archiver.status.problem).toContain("no time is restorable");
    await fixture.run(60_000);
    expect(archiver.status).toMatchObject({ problem: undefined, reportedMicros: 0, errors: { cluster: 0 } });
    expect(fixture.logged.filter((line) => line.startsWith("warning"))).toEqual([
      expect.stringContaining("partial archive: it holds only keyspace default"),
      expect.stringMatching(/cannot report .* unavailable/),
    ]);
    fixture.cluster.rejectsReports = false;
    await fixture.run(11_000);
    expect(fixture.cluster.reports.at(-1)).toMatchObject({ keyspace: "default", damaged: false });
  });
});
