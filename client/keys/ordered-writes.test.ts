import { expect, it } from "vitest";
import { ClientFixture } from "../testing/fixture.ts";

it("R122: each write of a series has its own timeout", async () => {
  const f = new ClientFixture({ urls: "http://n1", timeout: 2_000, retry: false, leaderRouting: false });
  const results = [{ revision: 2 }, { revision: 3 }];
  f.answer = ({ what }) =>
    what.includes("/batch") ? { body: { results }, afterMs: 400 } : { body: { revision: 1 }, afterMs: 1_900 };
  const putAt = (ms: number) => new Promise<void>((go) => f.after(ms, go)).then(() => f.kv.put("k", ms));
  expect(await f.settle(Promise.allSettled([0, 100, 1_700].map(putAt)))).toMatchObject([
    { value: { revision: 1 } },
    { reason: { code: "timeout", outcome: "unknown" } },
    { value: { revision: 3 } },
  ]);
});
