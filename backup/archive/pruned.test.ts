import { describe, expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { ArchiveFixture, MemoryStore } from "../testing/archive-fixture.ts";
import { readIntactPlan } from "./intact-plan.ts";
import { DamageError, segmentName } from "./objects.ts";
import { type Archive, openArchive } from "./reader.ts";

/** An archive up to 200, and a function that continues it up to 400 and prunes everything before. */
async function build(): Promise<{ store: MemoryStore; prune: () => Promise<void> }> {
  const store = new MemoryStore();
  const fixture = await ArchiveFixture.create(store);
  fixture.keyspace("default");
  await fixture.base("default", [{ key: "a", value: "0" }], 100);
  await fixture.segment(200);
  const old = [...store.objects.keys()].filter((name) => name.includes("/"));
  const prune = async (): Promise<void> => {
    await fixture.base("default", [{ key: "a", value: "1" }], 300);
    await fixture.segment(300);
    fixture.prune(300);
    await fixture.segment(400);
    for (const name of old) store.objects.delete(name);
  };
  return { store, prune };
}

function readLatest(archive: Archive): Promise<number> {
  return readIntactPlan(
    { clock: new VirtualClock(), log: () => {} },
    archive,
    "latest",
    undefined,
    async (plan) => plan.timeMicros,
  );
}

describe("pruning beside a reader (R80)", () => {
  it("is a transient failure, after which the reader has the present index", async () => {
    const { store, prune } = await build();
    const archive = await openArchive(store);
    await prune();
    await expect(readLatest(archive)).rejects.toMatchObject({
      kind: "unavailable",
      message: expect.stringContaining("was pruned from memory while it was being read"),
    });
    expect(await readLatest(archive)).toBe(400);
  });

  it("does not excuse the loss of an object that the index still names", async () => {
    const { store, prune } = await build();
    await prune();
    const archive = await openArchive(store);
    for (const name of store.objects.keys()) if (name.startsWith("bases/")) store.objects.delete(name);
    await expect(readLatest(archive)).rejects.toBeInstanceOf(DamageError);
  });

  it("does not hide the end, if it removes the last listed segment before that is read", async () => {
    const { store, prune } = await build();
    const read = store.read.bind(store);
    store.read = async (name) => {
      if (name === segmentName(1) && store.objects.has(name)) await prune();
      return read(name);
    };
    const archive = await openArchive(store);
    expect([archive.tailDamage, archive.tail?.head.untilMicros]).toEqual([undefined, 400]);
  });
});
