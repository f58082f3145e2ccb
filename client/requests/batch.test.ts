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

const ahead = { error: { code: "bad_parameter", status: 400, outcome: "not_applied" } };
const expired = { error: { code: "idempotency_expired", status: 409, outcome: "unknown" } };

/** Sends two puts from a client whose clock is off. The servers apply them after `script` has ended. */
async function sendSkewed(offMs: number, script: Behaviour[]) {
  const f = new ClientFixture({ urls: "http://lb" });
  f.serverOffMs = offMs;
  f.answer = () => script.shift() ?? results(written, written);
  const result = await f.settle(f.kv.batch([op.put("a", 1), op.put("b", 1)]));
  return { result, ids: new Set(f.received.map(({ headers }) => headers.get("idempotency-key"))).size };
}

it.each([
  ["ahead", -3_600_000, results(ahead, ahead)],
  ["behind", 3_600_000, results(expired, expired)],
  ["ahead, while a shard is unavailable", -3_600_000, results(refused, ahead)],
])("a batch gets a new idempotency key if the client's clock is %s", async (_, offMs, first) => {
  expect(await sendSkewed(offMs, [first])).toMatchObject({ result: [written, written], ids: 2 });
});

it.each<[string, number, Behaviour[]]>([
  ["a write was applied", 3_600_000, [results(expired, written)]],
  ["a write may have been applied", 3_600_000, [results(expired, unknown), results(expired, written)]],
  ["an earlier attempt was applied", 3_600_000, [results(refused, written), results(expired, expired)]],
  ["a response was lost", 3_600_000, [{ fails: "ECONNRESET" }, results(expired, expired)]],
  ["the clock is right", 0, [results(expired, expired)]],
])("R24: a batch keeps its idempotency key if %s", async (_, offMs, script) => {
  const { result, ids } = await sendSkewed(offMs, script);
  expect([result, ids]).toMatchObject([[{ code: "idempotency_expired" }, {}], 1]);
});

const tooLarge = { error: { code: "request_too_large", status: 413 } };

/** Each value is its key, padded to `length`. A response has room only for the last `fitting` values. */
function openReader(fitting: number, length = 0) {
  const f = new ClientFixture({ urls: "http://lb", leaderRouting: false });
  const keysOf = (body: string): string[] =>
    JSON.parse(body).ops.map(({ get }: { get: { key: string } }) => get.key);
  f.answer = ({ body }) => {
    const found = keysOf(body).map((key) => ({
      value: key.padEnd(length),
      revision: 1,
      content_type: "text/plain",
    }));
    return results(...found.map((item, i) => (i < found.length - fitting ? tooLarge : item)));
  };
  return { f, sizes: () => f.received.map(({ body }) => keysOf(body).length) };
}

it("getMany reads the values that did not fit a response again", async () => {
  const { f, sizes } = openReader(900);
  const keys = Array.from({ length: 1_300 }, (_, i) => `${i}`);
  expect(await f.settle(f.kv.getMany(keys))).toMatchObject(keys.map((key) => ({ key, value: key })));
  expect(sizes()).toEqual([128, 1_000, 272]);
});

it("getMany fails if no value fits a response", async () => {
  const { f, sizes } = openReader(0);
  expect(await f.settle(f.kv.getMany(["a", "b"]))).toMatchObject({ code: "request_too_large" });
  expect(sizes()).toEqual([2]);
});

it("getMany divides long keys by their bytes", async () => {
  const { f, sizes } = openReader(1_000);
  await f.settle(f.kv.getMany(Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(4_096, "k"))));
  expect(sizes()).toEqual([64, 36]);
});

it("getMany sizes each batch by the values of the previous one", async () => {
  const { f, sizes } = openReader(1_000, 16_384);
  await f.settle(f.kv.getMany(Array.from({ length: 400 }, (_, i) => `${i}`)));
  expect(sizes()).toEqual([128, 256, 16]);
});
