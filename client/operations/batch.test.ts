import { expect, it } from "vitest";
import { op } from "../mod.ts";
import { type Behaviour, ClientFixture } from "../testing/fixture.ts";

const failed = (outcome: string): object => ({
  error: { code: "unavailable", status: 503, retryable: true, outcome },
});
const [refused, unknown, written] = [failed("not_applied"), failed("unknown"), { revision: 7 }];
const results = (...items: object[]): Behaviour => ({ body: { results: items } });

it.each<[string, string[], Behaviour, object]>([
  ["a result", ["a", "b"], results(refused, written), { revision: 7 }],
  ["an unknown outcome", ["a", "b"], results(refused, unknown), { outcome: "unknown" }],
  ["a lost response", ["a", "a"], { fails: "ECONNRESET" }, { outcome: "unknown" }],
  ["a response that is still awaited", ["a", "a"], "silence", { outcome: "unknown" }],
])(
  "R24: the rejection of an operation does not overrule %s of an earlier attempt",
  async (_, keys, first, second) => {
    const f = new ClientFixture({ urls: "http://lb", timeout: 300 });
    f.answer = () => (f.received.length === 1 ? first : results(refused, refused));
    const batch = f.kv.batch(keys.map((key) => op.put(key, 1)));
    expect(await f.settle(batch)).toMatchObject([{ code: "unavailable" }, second]);
  },
);
