import { expect, it } from "vitest";
import { type Behaviour, ClientFixture, problem, type ReceivedRequest } from "../testing/fixture.ts";

const entries = (count: number, value = "v"): [string, string][] =>
  Array.from({ length: count }, (_, i) => [`${i}`, value]);
const opsOf = ({ body }: ReceivedRequest): { put?: object }[] => JSON.parse(body).ops;
const applying = (request: ReceivedRequest): Behaviour => ({
  body: { results: opsOf(request).map((_, i) => ({ revision: 1, deleted: i % 2 === 0 })) },
  afterMs: 10,
});

function open(): ClientFixture {
  const fixture = new ClientFixture({ leaderRouting: false });
  fixture.answer = applying;
  return fixture;
}

it("sends batches of 1,000, four at a time", async () => {
  const fixture = open();
  const keys = new Map(entries(4_500)).keys();
  expect(await fixture.settle(fixture.kv.deleteMany(keys))).toEqual({ deleted: 2_250 });
  expect(fixture.received.map((request) => [request.atMs, opsOf(request).length])).toEqual([
    ...Array(4).fill([0, 1_000]),
    [10, 500],
  ]);
});

it("limits the size of a batch, and sends a larger value alone", async () => {
  const fixture = open();
  await fixture.settle(
    fixture.kv.putMany([...entries(3, "x".repeat(100_000)), ["big", "x".repeat(300_000)]]),
  );
  expect(fixture.received.map((request) => opsOf(request).length)).toEqual([2, 1, 1]);
});

it("writes the last of two entries for a key, with the view's prefix and the options", async () => {
  const fixture = open();
  const twice = [
    ["k", "old"],
    [Uint8Array.of(0x6b), "new"],
  ] as const;
  await fixture.settle(fixture.kv.at("p/").putMany(twice, { ttl: "1s" }));
  expect(fixture.received.flatMap(opsOf)).toMatchObject([{ put: { value: "new", ttl: "1000ms" } }]);
});

it.each([
  ["invalid_value", ["k", Number.NaN], {}],
  ["bad_parameter", ["", 1], {}],
  ["bad_parameter", ["k".repeat(4_097), 1], {}],
  ["bad_parameter", ["k", 1], { idempotencyKey: "one" }],
  ["bad_parameter", ["k", 1], { ifAbsent: true }],
] as const)(
  "R66: sends nothing if the last entry or an option is invalid: %s",
  async (code, last, options) => {
    const { kv, received } = open();
    const call = kv.putMany([...entries(1_001), last], options as object);
    await expect(call).rejects.toMatchObject({ code, outcome: "not_applied" });
    expect(received).toEqual([]);
  },
);

it("R66: deleteMany does not take a string or bytes for a list of keys", async () => {
  const { kv } = open();
  for (const keys of ["ab", Uint8Array.of(97)])
    await expect(kv.deleteMany(keys as never)).rejects.toMatchObject({ code: "bad_parameter" });
});

it("R24: after a failure no batch starts, and the error lists the keys that were applied", async () => {
  const fixture = open();
  fixture.answer = (request) =>
    fixture.received.length === 2 ? problem(403, "forbidden") : applying(request);
  const all = entries(5_000);
  expect(await fixture.settle(fixture.kv.putMany(all))).toMatchObject({
    code: "forbidden",
    outcome: "unknown",
    message: expect.stringContaining("3000 of 5000"),
    applied: [...all.slice(0, 1_000), ...all.slice(2_000, 4_000)].map(([key]) => key),
  });
  fixture.answer = () => problem(403, "forbidden");
  expect(await fixture.settle(fixture.kv.putMany(all))).toMatchObject({
    outcome: "not_applied",
    applied: [],
  });
});

it("R24: one failed operation fails the call, and the others of its batch are listed", async () => {
  const fixture = open();
  const error = { code: "value_too_large", status: 413, outcome: "not_applied" };
  fixture.answer = () => ({ body: { results: [{ revision: 1 }, { error }, { revision: 2 }] } });
  expect(await fixture.settle(fixture.kv.putMany(entries(3)))).toMatchObject({
    code: "value_too_large",
    outcome: "unknown",
    message: expect.stringContaining('"1" failed'),
    applied: ["0", "2"],
  });
});

/** Two shards that meet at the key "3". */
function openRouted(answer: ClientFixture["answer"]) {
  const fixture = new ClientFixture();
  const shards = ["", "3"].map((start) => ({ start: btoa(start), leader: "n3", voters: [] }));
  fixture.answer = (request) =>
    request.what.startsWith("POST")
      ? answer(request)
      : {
          body: { partition: "range", shards, max_group_ops: 25 },
          headers: { "kvorum-served-by": request.server },
        };
  return { fixture, batches: () => fixture.trail.filter((line) => line.includes("POST")) };
}

it("groups the keys of a batch by shard, and sends a batch for one shard to its leader", async () => {
  const { fixture, batches } = openRouted(applying);
  await fixture.settle(fixture.kv.putMany(entries(60)));
  await fixture.settle(fixture.kv.putMany(entries(3)));
  expect(batches()).toEqual(["n1 POST /v1/batch?groups=23.25.12", "n3 POST /v1/batch?groups=3"]);
});

it("sends no groups with a lease", async () => {
  const { fixture, batches } = openRouted(applying);
  await fixture.settle(fixture.kv.putMany(entries(60), { lease: "0".repeat(32) }));
  expect(batches()).toEqual(["n1 POST /v1/batch"]);
});

it("R22: resends a batch without its groups if its only attempt was rejected", async () => {
  const { fixture, batches } = openRouted((request) =>
    request.what.includes("groups") ? problem(400, "bad_parameter") : applying(request),
  );
  expect(await fixture.settle(fixture.kv.putMany(entries(60)))).toBeUndefined();
  expect(batches()).toEqual(["n1 POST /v1/batch?groups=23.25.12", "n1 POST /v1/batch"]);
});

it.each<Behaviour>([
  "silence",
  { body: { results: [{ revision: 1 }, { error: { retryable: true, outcome: "not_applied" } }] } },
])("R22: a batch that may have been applied keeps its groups after a rejection", async (first) => {
  const script = [first, problem(400, "bad_parameter")];
  const ids = new Set<string | null>();
  const { fixture, batches } = openRouted((request) => {
    ids.add(request.headers.get("idempotency-key"));
    return script.shift() ?? applying(request);
  });
  expect(await fixture.settle(fixture.kv.putMany(entries(60)))).toBeUndefined();
  expect(batches()).toEqual([1, 2, 3].map((n) => `n${n} POST /v1/batch?groups=23.25.12`));
  expect(ids.size).toBe(1);
});
