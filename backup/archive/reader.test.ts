import { describe, expect, it } from "vitest";
import { ArchiveFixture, MemoryStore } from "../testing/archive-fixture.ts";
import { stateAt } from "../testing/archive-state.ts";
import { segmentName } from "./objects.ts";
import { type Archive, openArchive } from "./reader.ts";

const put = (time: number, key: string, value: string) => ({ time, changes: [{ key, value }] });

/** Bases at 100 and 300, and segments that end at 100, 200, 250, 300 and 400. */
async function build(): Promise<{ fixture: ArchiveFixture; store: MemoryStore }> {
  const store = new MemoryStore();
  const fixture = await ArchiveFixture.create(store);
  fixture.keyspace("default");
  await fixture.base("default", [{ key: "a", value: "0" }], 100);
  await fixture.segment(100);
  await fixture.segment(200, [put(150, "a", "1"), put(200, "b", "1")]);
  await fixture.segment(250, [{ time: 220, changes: [{ key: "a" }] }]);
  await fixture.base("default", [{ key: "b", value: "2" }], 300);
  await fixture.segment(300, [put(260, "b", "2")]);
  await fixture.segment(400, [put(350, "c", "3")]);
  return { fixture, store };
}

function ranges(archive: Archive, keyspace?: string): number[][] {
  return archive.restorableRanges(keyspace).map(({ fromMicros, toMicros }) => [fromMicros, toMicros]);
}

async function timesOf(archive: Archive, after: number, until: number): Promise<number[]> {
  const times: number[] = [];
  for await (const found of archive.transactions(after, until)) times.push(...found.map((t) => t.timeMicros));
  return times;
}

describe("an archive (R80)", () => {
  it("gives the state at every restorable time, and rejects the others with the ranges", async () => {
    const archive = await openArchive((await build()).store);
    expect(ranges(archive)).toEqual([[100, 400]]);
    expect(await stateAt(archive, 149)).toEqual({ default: { a: "0" } });
    expect(await stateAt(archive, 200)).toEqual({ default: { a: "1", b: "1" } });
    expect(await stateAt(archive, 299)).toEqual({ default: { b: "2" } });
    expect(await stateAt(archive, "latest")).toEqual({ default: { b: "2", c: "3" } });
    for (const at of [99, 401])
      await expect(archive.plan(at)).rejects.toThrow(/restorable: .*100Z to .*400Z/);
    await expect(archive.plan(200, "other")).rejects.toThrow("has no keyspace other");
  });

  it("has a gap where one keyspace is unknown, which does not concern the others", async () => {
    const { fixture, store } = await build();
    fixture.keyspace("users");
    await fixture.segment(450);
    await fixture.base("users", [{ key: "u", value: "1" }], 500);
    await fixture.segment(600);
    fixture.deleteKeyspace("users", 650);
    await fixture.segment(700);
    const archive = await openArchive(store);
    expect(ranges(archive).flat()).toEqual([100, 400, 500, 600, 651, 700]);
    expect(archive.gaps().map(({ reason }) => reason)).toEqual([
      expect.stringMatching(/users: it was created/),
      expect.stringMatching(/users: it was deleted/),
    ]);
    expect([ranges(archive, "default"), ranges(archive, "users")]).toEqual([[[100, 700]], [[500, 600]]]);
    await expect(archive.plan(420)).rejects.toThrow("keyspace users: it was created");
    expect(await stateAt(archive, 600, "users")).toEqual({ users: { u: "1" } });
    expect(Object.keys(await stateAt(archive, 700))).toEqual(["default"]);
  });

  it("follows the tail with one read, and finds any period", async () => {
    const { fixture, store } = await build();
    const archive = await openArchive(store);
    expect(await timesOf(archive, 150, 260)).toEqual([200, 220, 260]);
    expect(await timesOf(archive, 260, 400)).toEqual([350]);
    const { read } = store;
    let reads = 0;
    store.read = (name) => read.call(store, name).finally(() => reads++);
    expect([await archive.refresh(), reads]).toEqual([false, 1]);
    for (let time = 401; time <= 1_500; time++) await fixture.segment(time, [put(time, "k", "v")]);
    expect(await archive.refresh()).toBe(true);
    expect(await timesOf(archive, 1_200, 1_202)).toEqual([1_201, 1_202]);
    expect(reads).toBeLessThan(60);
  });

  it("names the times that a missing segment leaves", async () => {
    const { store } = await build();
    store.objects.delete(segmentName(3));
    const archive = await openArchive(store);
    await expect(stateAt(archive, 240)).rejects.toThrow(/003.ndjson.gz is missing\n.*100Z to .*200Z\n.*300Z/);
    expect(ranges(archive).flat()).toEqual([100, 200, 300, 400]);
    expect(await timesOf(archive, 250, 400)).toEqual([260, 350]);
    await expect(timesOf(archive, 210, 400)).rejects.toThrow("is missing");
  });

  it("uses an older base after it found the newer one damaged", async () => {
    const { store } = await build();
    store.objects.delete([...store.objects.keys()].findLast((name) => name.includes("/000001.")) ?? "");
    const archive = await openArchive(store);
    await expect(stateAt(archive, 400)).rejects.toThrow("is missing");
    expect(await stateAt(archive, 400)).toEqual({ default: { b: "2", c: "3" } });
  });

  it.each([4, 5])("does not take an earlier time for the latest if segment %i is damaged", async (number) => {
    const { store } = await build();
    store.objects.set(segmentName(number), Buffer.from("x"));
    const archive = await openArchive(store);
    await expect(archive.plan("latest")).rejects.toThrow(/is cut short or altered\n.*restorable/);
    expect(await stateAt(archive, 250)).toEqual({ default: { b: "1" } });
  });

  it("rejects a segment of another archive, and one under another number", async () => {
    const [{ store }, other] = [await build(), await build()];
    for (const bytes of [other.store.objects.get(segmentName(2)), store.objects.get(segmentName(3))]) {
      store.objects.set(segmentName(2), bytes ?? Buffer.of());
      await expect(stateAt(await openArchive(store), 200)).rejects.toThrow(/another archive|holds segment 3/);
    }
  });

  it("keeps the latest restorable time however much is pruned", async () => {
    const { fixture, store } = await build();
    fixture.keyspace("default");
    await fixture.segment(900);
    fixture.prune(800);
    await fixture.segment(900);
    const archive = await openArchive(store);
    expect([ranges(archive), archive.index.firstSegment]).toEqual([[[400, 400]], 4]);
    await expect(timesOf(archive, 200, 400)).rejects.toThrow("are pruned");
  });
});

describe("a last segment that is lost, and written again (R80)", () => {
  async function openThenReplace(): Promise<{ archive: Archive; fork: ArchiveFixture }> {
    const { fixture, store } = await build();
    const archive = await openArchive(store);
    store.objects.delete(segmentName(5));
    const fork = await fixture.fork();
    fork.keyspace("users");
    await fork.segment(300);
    return { archive, fork };
  }

  it("fails a read that counts on the lost one, and does not end it early", async () => {
    const { archive } = await openThenReplace();
    await expect(stateAt(archive, 400)).rejects.toThrow(`${segmentName(5)} was lost or replaced`);
  });

  it("gives a reader that follows the end the index of the new one", async () => {
    const { archive, fork } = await openThenReplace();
    await fork.segment(500);
    await archive.refresh();
    expect(archive.index.spans.map(({ keyspace }) => keyspace.name)).toEqual(["default", "users"]);
  });
});
