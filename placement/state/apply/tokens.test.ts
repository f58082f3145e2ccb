import { expect, it } from "vitest";
import { tokenLimits } from "#proto";
import { MachineFixture } from "../../testing/machine-fixture.ts";
import type { Command } from "../commands.ts";
import { recoverPlacement } from "../recovery.ts";
import { loadState } from "../tables.ts";

const createFixture = () => new MachineFixture({ shards: 1, replicas: 1, partition: "hash" });

function put(version: number, name: string, more: { expiresMicros?: number } = {}): Command {
  const fields = {
    digest: new Uint8Array(32),
    replaced: [],
    grants: [{ role: "read" }],
    createdMicros: 1,
  } as const;
  return { name: "token.put", version, change: "created", token: { id: version, name, ...fields, ...more } };
}

it("R83: a change that was computed before a revocation does not undo it", () => {
  const fixture = createFixture();
  const results = fixture.entry([put(1, "a"), { name: "token.revoke", token: "a" }, put(2, "a")]);
  expect(results.map(({ ok }) => ok)).toEqual([true, true, false]);
  expect(loadState(fixture.engine)).toMatchObject({ tokens: new Map(), tokensVersion: 2 });
});

it("a full table drops the token that has been expired longest, and otherwise rejects a new one", () => {
  const fixture = createFixture();
  const { tokensMax } = tokenLimits;
  const ends = [{ expiresMicros: 9_000 }, { expiresMicros: 8_000 }];
  fixture.entry(Array.from({ length: tokensMax }, (_, i) => put(i + 1, `t${i}`, ends[i])));
  expect(fixture.one(put(tokensMax + 1, "new"))).toMatchObject({
    detail: expect.stringContaining("the limit"),
  });
  expect(fixture.one(put(tokensMax + 1, "new"), 10_000)).toMatchObject({ ok: true });
  const { tokens } = loadState(fixture.engine);
  expect([tokens.size, tokens.has("t0"), tokens.has("t1")]).toEqual([tokensMax, true, false]);
});

it("a recovery keeps the tokens, their version and their last uses", () => {
  const fixture = createFixture();
  fixture.entry([put(1, "a"), { name: "tokens.used", uses: [{ id: 1, atMicros: 7 }] }]);
  const { engine } = fixture;
  const { own, counters } = fixture.machine.state;
  const empty = { shards: [], left: [], lost: [], manifest: [] };
  const recovery = { ...empty, clusterId: "d".repeat(32), secret: "s", own, counters, recoveredMicros: 9 };
  fixture.write((tx) => recoverPlacement(engine, tx.batch, recovery, 9));
  const { cluster, tokens, tokensVersion } = loadState(engine);
  expect([cluster?.id, tokensVersion, tokens.get("a")?.usedMicros]).toEqual([recovery.clusterId, 1, 7]);
});
