import { setImmediate as flush } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { type ApiType, standbyContactEveryMs } from "#proto";
import { VirtualClock } from "#runtime";
import { segmentName } from "../archive/objects.ts";
import { openArchive } from "../archive/reader.ts";
import type { Request } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { ArchiveFixture, MemoryStore } from "../testing/archive-fixture.ts";
import { Contact } from "./contact.ts";

/** An archive that ends at 200, and the reports of a replayer's contact. */
async function open() {
  const store = new MemoryStore();
  const writer = await ArchiveFixture.create(store);
  writer.keyspace("default");
  await writer.base("default", [], 100);
  await writer.segment(200);
  const clock = new VirtualClock();
  const reports: ApiType<"FollowedArchive">[] = [];
  const json = async ({ body }: Request) => reports.push(JSON.parse(String(body)).archive);
  const context = { clock, cluster: { open: () => ({ json }) } } as unknown as Environment;
  return { store, writer, clock, reports, contact: new Contact(context, "replayer", "memory") };
}

describe("the end that a replayer reports, on which a promotion relies (R94)", () => {
  it("is not the one before a damaged last segment, even at its first look", async () => {
    const { store, writer, clock, reports, contact } = await open();
    await writer.segment(300, [{ time: 250, changes: [{ key: "late", value: "1" }] }]);
    const intact = store.objects.get(segmentName(2))!;
    store.objects.set(segmentName(2), intact.subarray(0, -1));
    const archive = await openArchive(store);
    await contact.refresh(archive);
    contact.start();
    await flush();
    expect(reports).toEqual([]);
    store.objects.set(segmentName(2), intact);
    await contact.refresh(archive);
    clock.advance(standbyContactEveryMs);
    expect(reports).toMatchObject([{ end: 300 }]);
  });

  it("is not the one before a segment that was pruned or lost while it did not look", async () => {
    const { store, writer, clock, reports, contact } = await open();
    const archive = await openArchive(store);
    await contact.refresh(archive);
    clock.advance(60_000);
    await writer.segment(300);
    await writer.segment(400, [{ time: 350, changes: [{ key: "late", value: "1" }] }]);
    store.objects.delete(segmentName(2));
    await contact.refresh(archive);
    contact.start();
    expect(reports).toMatchObject([{ end: 400, read_age_ms: 0 }]);
  });
});
