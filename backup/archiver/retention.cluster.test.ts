import { describe, expect, it } from "vitest";
import { includes } from "../archive/archive-index.ts";
import { openArchive } from "../archive/reader.ts";
import { ArchiveFixture } from "../testing/archive-fixture.ts";
import { Fixture, type Process } from "../testing/archiver-fixture.ts";
import { Retention } from "./retention.ts";

const monthMicros = 30 * 86_400_000_000;
const options = { baseEveryMs: 2_000, keepMs: 6_000 };

/** An archiver that has begun to prune. */
async function pruning(): Promise<[Fixture, Process]> {
  const fixture = new Fixture();
  const process = fixture.start(options);
  await fixture.load(10_000);
  expect(fixture.logged.join()).toContain("pruned");
  return [fixture, process];
}

async function startOf({ store }: Fixture): Promise<number> {
  return (await openArchive(store)).index.startMicros;
}

/** Loads the cluster, and checks that the time `keepMs` ago stays restorable. */
function loadAndCheck(fixture: Fixture, ms: number): Promise<void> {
  return fixture.load(ms, async () => {
    const keptMicros = fixture.clock.wallMicros() - options.keepMs * 1_000;
    const ranges = (await openArchive(fixture.store)).restorableRanges();
    expect(ranges.some((range) => includes(range, keptMicros))).toBe(true);
  });
}

describe("R114: no time within --keep is pruned", () => {
  it.each([
    ["the commit times jump ahead", true, false, false],
    ["the archiver's clock steps ahead", false, true, false],
    ["all clocks step ahead", true, true, false],
    ["the archiver starts while all clocks are ahead", true, true, true],
  ])("if %s, and pruning goes on", async (_, raisesCluster, stepsArchiver, restarts) => {
    const [fixture, process] = await pruning();
    const stepMicros = fixture.clock.wallMicros();
    if (raisesCluster) fixture.cluster.raise(monthMicros);
    if (stepsArchiver) fixture.slowMicros = -monthMicros;
    await loadAndCheck(fixture, 1_000);
    process.isKilled = restarts;
    if (restarts) fixture.start(options);
    await loadAndCheck(fixture, 3_000);
    fixture.slowMicros = 0;
    await loadAndCheck(fixture, 6_000);
    // The archive starts at the last base before the step. A base begins at the first round after it is due.
    const betweenBasesMs = options.baseEveryMs + 500;
    expect((await fixture.check()).index.startMicros).toBeGreaterThan(stepMicros - betweenBasesMs * 1_000);
  });

  it("if a keyspace was deleted just before all clocks step ahead", async () => {
    const [fixture] = await pruning();
    const names = async () =>
      (await openArchive(fixture.store)).index.spans.map(({ keyspace }) => keyspace.name);
    fixture.cluster.create("users");
    await fixture.load(2_000);
    fixture.cluster.delete("users");
    await fixture.load(1_000);
    fixture.cluster.raise(monthMicros);
    fixture.slowMicros = -monthMicros;
    await fixture.load(3_000);
    expect(await names()).toContain("users");
    await fixture.load(5_000);
    expect(await names()).toEqual(["default"]);
  });
});

it("R114: an archive that is ahead says so, gets bases, and is pruned after the clock has passed it", async () => {
  const [fixture] = await pruning();
  const raisedMicros = fixture.clock.wallMicros() + 70_000_000;
  fixture.cluster.raise(70_000_000);
  fixture.logged.length = 0;
  await fixture.load(8_000);
  expect(fixture.logged.filter((line) => line.includes("ahead of the clock"))).toHaveLength(1);
  expect(fixture.logged.filter((line) => line.includes("stored a base")).length).toBeGreaterThan(2);
  await fixture.run(72_000);
  expect(await startOf(fixture)).toBeGreaterThan(raisedMicros);
});

it("R114: ages continue across restarts that are more frequent than --keep", async () => {
  let [fixture, process] = await pruning();
  const firstMicros = fixture.clock.wallMicros();
  for (let restarts = 0; restarts < 6; restarts++) {
    process.isKilled = true;
    process = fixture.start(options);
    await loadAndCheck(fixture, 2_400);
  }
  expect(await startOf(fixture)).toBeGreaterThan(firstMicros);
});

it.each([
  ["its times and the wall clock agree", 9e6, 9e6, 1e6],
  ["the wall clock is ahead", 4e6, monthMicros, 0],
  ["its times are ahead", monthMicros, 4e6, 0],
])("R114: an archive of an earlier release keeps its ages, if %s", async (_, endMicros, wallMicros, kept) => {
  const fixture = await ArchiveFixture.create();
  fixture.keyspace("default");
  await fixture.base("default", [], 1e6);
  await fixture.segment(endMicros);
  const { tail, index } = await openArchive(fixture.store);
  const retention = new Retention(
    { nowMs: () => 7, wallMicros: () => wallMicros, after: () => () => {} },
    tail,
  );
  expect(Math.max(0, retention.keptMicros(retention.stamped(index, endMicros), endMicros, 6_000))).toBe(kept);
});
