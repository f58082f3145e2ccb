import { setImmediate as flush } from "node:timers/promises";
import { expect, it } from "vitest";
import { seededRandom, VirtualClock } from "#runtime";
import { type Loss, recordLoss } from "../archive/losses.ts";
import { segmentName } from "../archive/objects.ts";
import { openArchive } from "../archive/reader.ts";
import type { Store } from "../base/store.ts";
import { ArchiveFixture } from "../testing/archive-fixture.ts";
import { Checker } from "./checker.ts";
import { Retries } from "./retries.ts";

/** With the default options, a busy cluster's archive gets this many segments between two bases. */
const segmentsPerDay = 172_800;

it("checks a day of segments every two minutes, and earlier days in turn, at under five requests a second (R94)", async () => {
  const fixture = await ArchiveFixture.create();
  fixture.keyspace("default");
  for (const time of [100, 200]) {
    await fixture.base("default", [], time);
    await fixture.segment(time);
  }
  const { marker, index: stored } = await openArchive(fixture.store);
  const span = stored.spans[0]!;
  const bases = span.bases.map((base, day) => ({ ...base, segment: 1 + day * segmentsPerDay }));
  let index = { ...stored, spans: [{ ...span, bases }] as typeof stored.spans };
  const deleted = new Set<string>();
  let requests = 0;
  // The segments exist only as the names in their listings.
  const store: Store = {
    ...{ location: "memory", create: async () => true, remove: async () => {} },
    read(name) {
      requests += 1;
      return fixture.store.read(name);
    },
    list(folder) {
      requests += 1;
      if (!folder.startsWith("segments")) return fixture.store.list(folder);
      const prefix = folder.replace(/\D/g, "");
      const names = Array.from(
        { length: 1_000 },
        (_, i) => `${prefix}${String(i).padStart(3, "0")}.ndjson.gz`,
      );
      return Promise.resolve(names.filter((name) => !deleted.has(`${folder}/${name}`)));
    },
  };
  const clock = new VirtualClock();
  const losses: Loss[] = [];
  const checker = new Checker({
    ...{ store, marker, clock, retries: new Retries(clock, seededRandom(1), () => {}) },
    expected: () => ({ index, lastSegment: 2 * segmentsPerDay, indexSegment: undefined, started: [] }),
    onLoss(loss) {
      losses.push(loss);
      index = recordLoss(index, loss, 300);
    },
  });
  const running = checker.run();
  const runUntil = async (count: number, limitMs: number): Promise<void> => {
    const endMs = clock.nowMs() + limitMs;
    do await flush();
    while (losses.length < count && clock.step(endMs));
  };
  await runUntil(1, 1_000);
  deleted.add(segmentName(segmentsPerDay + 5)).add(segmentName(100_000));
  await runUntil(1, 120_000);
  expect(losses).toMatchObject([{ segment: segmentsPerDay + 5 }]);
  await runUntil(2, 600_000);
  expect(index.spans[0]?.bases.map(({ cut }) => cut?.segment)).toEqual([100_000, segmentsPerDay + 5]);
  expect(requests).toBeLessThan(20 + (5 * clock.nowMs()) / 1_000);
  checker.close();
  await running;
});
