import { afterEach, beforeEach, expect, it } from "vitest";
import { healthyCluster } from "../../testing/documents.ts";
import { CliFixture } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

it.each([
  [{ checked: 4, ahead: 0, ahead_ms: 0 }, /^ok +clocks: 4 shards checked, none ahead/m],
  [{ checked: 0, ahead: 0, ahead_ms: 0 }, /^warning +clocks: not checked/m],
  [
    { checked: 4, ahead: 3, ahead_ms: 28_790_000 },
    /^warning +clocks: .* 3 ahead .* 8 hours.*misses their later/m,
  ],
])("R113: doctor reports the clocks of shards and nodes: %j", async (clocks, line) => {
  const body = JSON.stringify({
    ...healthyCluster,
    shard_clocks: clocks,
    items: [{ name: "n2", liveness: "up", heartbeat_age_ms: 0, clock_off: true, labels: {} }],
  });
  fixture.respond = () => ({ body });
  const { out } = await fixture.kvorum(["doctor"]);
  expect(out).toMatch(line);
  expect(out).toMatch(/^warning +clocks: n2: a node whose system clock disagrees/m);
});
