// @module-tag slow
import { describe, expect, it } from "vitest";
import { segmentName } from "../archive/objects.ts";
import { type Archive, openArchive } from "../archive/reader.ts";
import { warningsOf } from "../archive/warnings.ts";
import { stateAt } from "../testing/archive-state.ts";
import { Fixture, type Process, pick } from "../testing/archiver-fixture.ts";
import type { ArchiverOptions } from "./appender.ts";

/** An archiver that has noticed that the keyspace `dead` is unavailable. */
async function behind(options: Partial<ArchiverOptions> = {}): Promise<[Fixture, Process]> {
  const fixture = new Fixture();
  for (const name of ["dead", "users"]) fixture.cluster.create(name);
  const process = fixture.start(options);
  await fixture.load(3_000);
  fixture.cluster.unavailable.add("dead");
  await fixture.load(13_000);
  return [fixture, process];
}

function ageMs({ clock }: Fixture, archive: Archive, keyspace: string): number {
  return (clock.wallMicros() - (archive.restorableRanges(keyspace).at(-1)?.toMicros ?? 0)) / 1_000;
}

async function catchUp(fixture: Fixture): Promise<Archive> {
  fixture.cluster.unavailable.clear();
  await fixture.load(7_000);
  const archive = await fixture.check();
  expect([fixture.ageMs(archive) < 1_000, archive.tail?.head.backlogs]).toEqual([true, undefined]);
  return archive;
}

describe("R80: while a keyspace is unavailable", () => {
  it("the others are archived, the archiver names it, and the log later has each transaction whole", async () => {
    const [fixture, { archiver }] = await behind();
    const during = await fixture.check();
    expect(ageMs(fixture, during, "users")).toBeLessThan(1_000);
    expect(archiver.status.lagMs).toBeGreaterThan(12_000);
    expect(fixture.logged.join()).toContain("keyspace dead is behind");
    expect(fixture.cluster.reports.at(-1)?.error).toContain("keyspace dead is behind");
    expect(warningsOf(during, await during.plan("latest"), "latest").join()).toContain(
      "these: default, users",
    );
    const outageMicros = during.tail?.head.untilMicros ?? 0;

    const after = await catchUp(fixture);
    expect(after.gaps()).toEqual([]);
    expect(fixture.cluster.reports.at(-1)).not.toHaveProperty("error");
    const sizes: number[] = [];
    for await (const found of after.transactions(outageMicros, outageMicros + 13e6))
      sizes.push(...found.map(({ changes }) => changes.length));
    expect(sizes.sort().join("")).toBe("1".repeat(65) + "3".repeat(65));
  });

  it("the others get bases and are pruned, up to the last state of all keyspaces", async () => {
    const [fixture] = await behind({ baseEveryMs: 1_000, keepMs: 14_000 });
    fixture.logged.length = 0;
    await fixture.load(6_000);
    expect(fixture.logged.join()).toMatch(/users: stored a base.*users: stored a base/);
    expect(fixture.logged.join()).toContain("pruned");
    expect((await fixture.check()).restorableRanges()).toHaveLength(1);
    await catchUp(fixture);
    await fixture.run(10_000);
    expect((await openArchive(fixture.store)).index.startMicros).toBeGreaterThan(
      fixture.clock.wallMicros() - 17e6,
    );
  });

  it("a new archiver continues the others, although the cluster has dropped their archived changes", async () => {
    const [fixture, process] = await behind();
    await fixture.run(1_000);
    const { endMicros } = await openArchive(fixture.store);
    process.isKilled = true;
    fixture.cluster.compact("users", endMicros);
    fixture.start();
    await fixture.load(12_000);
    expect(ageMs(fixture, await fixture.check(), "users")).toBeLessThan(1_000);
    expect((await catchUp(fixture)).gaps()).toEqual([]);
  });

  it("a new archiver continues a backlog that the log has taken in part", async () => {
    const [fixture, process] = await behind();
    const { cluster } = fixture;
    await fixture.run(2_000);
    cluster.unavailable.add("users");
    await fixture.run(3_000);
    await fixture.load(1_000);
    cluster.unavailable.delete("dead");
    await fixture.load(6_000);
    process.isKilled = true;
    fixture.start();
    expect((await catchUp(fixture)).gaps()).toEqual([]);
  });

  it("one that is deleted keeps the times that it had", async () => {
    const [fixture] = await behind();
    const micros = (await fixture.check()).restorableRanges("users").at(-1)?.toMicros ?? 0;
    const state = fixture.cluster.stateAt(micros);
    fixture.cluster.delete("users");
    await fixture.load(2_000);
    expect(await stateAt(await fixture.check(), micros, "users")).toEqual({ users: state["users"] });
    expect(await stateAt(await catchUp(fixture), micros)).toEqual(state);
  });

  it("a backlog that exceeds the memory is read back in steps", async () => {
    const [fixture] = await behind();
    const value = "v".repeat(2 ** 20);
    await fixture.load(4_000, () => fixture.cluster.write([{ keyspace: "users", key: "big", value }]));
    fixture.cluster.unavailable.clear();
    await fixture.run(7_000);
    const counts: number[] = [];
    for await (const found of (await openArchive(fixture.store)).checkSegments())
      if (Array.isArray(found))
        counts.push(found.filter(({ changes }) => changes[0].row?.key === "big").length);
    expect(counts.reduce((sum, count) => sum + count)).toBe(20);
    expect(Math.max(...counts)).toBeLessThan(12);
  });

  it("the loss of a segment with a backlog leaves a gap, also if the segment is put back", async () => {
    const [fixture] = await behind();
    const name = segmentName(((await openArchive(fixture.store)).tail?.head.segment ?? 0) - 1);
    const bytes = fixture.store.objects.get(name) ?? new Uint8Array();
    fixture.store.objects.delete(name);
    fixture.cluster.unavailable.clear();
    await fixture.load(7_000);
    fixture.store.objects.set(name, bytes);
    expect((await catchUp(fixture)).gaps()).toHaveLength(1);
  });

  it.each([1, 2])("only true states are restored under random faults, seed %i", async (seed) => {
    const fixture = new Fixture(seed);
    const { random, cluster } = fixture;
    const options = { baseEveryMs: 9_000, keepMs: pick(random, [15_000, undefined]) };
    const name = (): string => pick(random, ["p", "q", "r"]);
    for (const one of ["p", "q", "r"]) cluster.create(one);
    let process = fixture.start(options);
    fixture.fault = () => (random.chance(0.02) ? pick(random, ["fail after", "kill after"]) : undefined);
    const events = [
      () => cluster.create(name()),
      () => cluster.delete(name()),
      () => cluster.compact(name()),
      () => cluster.recover(),
      () => fixture.check(),
    ];
    await fixture.load(2_000);
    for (let outages = 0; outages < 4; outages++) {
      const dead = name();
      if (!cluster.unavailable.delete(dead)) cluster.unavailable.add(dead);
      await fixture.load(14_000, () => {
        if (process.isKilled) process = fixture.start(options);
        return random.chance(0.03) && pick(random, events)();
      });
    }
    fixture.fault = () => undefined;
    cluster.unavailable.clear();
    await fixture.load(3_000);
    if (process.isKilled) fixture.start(options);
    await catchUp(fixture);
  });
});
