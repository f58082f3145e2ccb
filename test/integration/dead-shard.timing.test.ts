// @module-tag slow
import { expect, it } from "vitest";
import { deadShardDrill } from "../chaos/dead-shard-drill.ts";
import { testScope } from "../support/launcher/test-scope.ts";

const scope = testScope();

it("R111: a shard without a quorum stops no write, scan or watch of its leader's other shards", async () => {
  const violations = await deadShardDrill(scope, {
    outageMs: 10_000,
    inflightMib: 8,
    pace: 3,
    say: () => {},
  });
  expect(violations, violations.join("; ")).toEqual([]);
});
