import { afterEach, beforeEach, expect, it } from "vitest";
import { CliFixture } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

it.each([
  [0, /^ok +idempotency keys: 4 shards checked/m],
  [
    2,
    /^warning +idempotency keys: .* 2 with a retention of as little as 17 minutes.*idempotency_keep_per_shard/m,
  ],
])("R69: doctor reports %i shards with a shortened retention", async (shortened, line) => {
  const body = JSON.stringify({ idempotency: { checked: 4, shortened, window_ms: 1_030_000 }, items: [] });
  fixture.respond = () => ({ body });
  expect((await fixture.kvorum(["doctor"])).out).toMatch(line);
});
