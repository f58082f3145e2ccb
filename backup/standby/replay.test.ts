import { expect, it } from "vitest";
import { openArchive } from "../archive/reader.ts";
import { ArchiveFixture } from "../testing/archive-fixture.ts";
import { advance, GapError, type Replay } from "./replay.ts";

it("R82: a standby does not go on from a time that lost segments had made restorable", async () => {
  const fixture = await ArchiveFixture.create();
  fixture.keyspace("default");
  await fixture.base("default", [], 100);
  await fixture.segment(200);
  // The standby has reached 250 by a segment that is lost. The archive has gone on from 200 in another way.
  fixture.keyspace("users");
  await fixture.base("users", [{ key: "a", value: "1" }], 300);
  await fixture.segment(400);
  const archive = await openArchive(fixture.store);
  const replay = { archive, target: { position: { phase: "following", time: 250 } } } as Replay;
  await expect(advance(replay)).rejects.toEqual(
    new GapError("memory has lost the state at 1970-01-01T00:00:00.000250Z"),
  );
});
