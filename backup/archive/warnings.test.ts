import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { ArchiveFixture, MemoryStore } from "../testing/archive-fixture.ts";
import { readIntactPlan } from "./intact-plan.ts";
import { openArchive } from "./reader.ts";

async function archived(keyspace?: string): Promise<ArchiveFixture> {
  const fixture = await ArchiveFixture.create(new MemoryStore(), keyspace);
  fixture.keyspace("default");
  await fixture.base("default", [], 100);
  await fixture.segment(200);
  return fixture;
}

async function warnings({ store }: ArchiveFixture, at: number | "latest", only?: string): Promise<string> {
  const lines: string[] = [];
  await readIntactPlan(
    { clock: new VirtualClock(), log: (line) => lines.push(line) },
    await openArchive(store),
    at,
    only,
    async () => {},
  );
  return lines.join("\n").replaceAll("1970-01-01T00:00:00.000", "");
}

it("a restore of the latest state says if a keyspace without a base takes it back in time (R94)", async () => {
  const fixture = await archived();
  expect(await warnings(fixture, "latest")).toBe("");
  fixture.keyspace("users");
  await fixture.segment(300, [{ time: 250, changes: [{ key: "a", value: "1" }] }]);
  expect(await warnings(fixture, "latest")).toMatch(
    /ends at 300Z, but .* is that of 200Z \(keyspace users: it was created.*\n.*--keyspace NAME .*: default$/,
  );
  expect([await warnings(fixture, 150), await warnings(fixture, "latest", "default")]).toEqual(["", ""]);
});

it("a restore says that its archive is partial, unless it wants only that keyspace (R94)", async () => {
  const fixture = await archived("default");
  expect(await warnings(fixture, 150)).toContain("partial archive: it holds only keyspace default");
  expect(await warnings(fixture, 150, "default")).toBe("");
});
