// @module-tag slow
/** A release with an old schema changes values that a newer one has written, against a real cluster. */
import * as v from "valibot";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest";
import * as z from "zod";
import { type Codec, type Json, json, Kvorum, op, type Tx, text } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import { asRival } from "./rival.ts";
import type { Cluster } from "./test-cluster.ts";

interface Line {
  sku: string;
  count: number;
}

interface Order {
  note?: string | undefined;
  address: { street: string };
  lines: Line[];
}

const Order = z.object({
  note: z.string().optional(),
  address: z.object({ street: z.string() }),
  lines: z.array(z.object({ sku: z.string(), count: z.number() })),
});
const zod: Codec<Order> = json(Order);
const valibot: Codec<Order> = json(
  v.object({
    note: v.optional(v.string()),
    address: v.object({ street: v.string() }),
    lines: v.array(v.object({ sku: v.string(), count: v.number() })),
  }),
);

const lamp = { sku: "lamp", count: 1, colour: "red" };
const desk = { sku: "desk", count: 2, colour: "oak" };
const stored = { note: "n", city: "London", address: { street: "s", zip: "N1" }, lines: [lamp, desk] };
const prefix = "orders!records/";

let cluster: TestCluster;
let kv: Kvorum;
let warnings: string[];

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, partition: "range", seed: 1 });
});
afterAll(() => cluster[Symbol.asyncDispose]());
beforeEach(async () => {
  warnings = [];
  const { seams, ...options } = (cluster as Cluster).clientSeams();
  const warn = (message: string): void => void warnings.push(message);
  const urls = cluster.nodes.map(({ url }) => url);
  kv = new Kvorum({ ...options, urls, fetch: cluster.fetch, seams: { ...seams, warn } });
  await kv.deleteRange({ all: true });
  await kv.put(`${prefix}a`, stored);
});
afterEach(() => expect(warnings).toEqual([]));

const raw = async (key = `${prefix}a`): Promise<unknown> => (await kv.get(key))?.value;

type Change = (old: Order) => Order;
type Path = (codec: Codec<Order>, change: Change) => Promise<unknown>;

const callbacks: Record<string, Path> = {
  update: (codec, change) => kv.at(prefix, codec).update("a", (old) => old && change(old)),
  "tx.update": (codec, change) =>
    kv.transaction((tx) => tx.at(prefix, codec).update("a", (old) => old && change(old))),
  "tx.scan and tx.update": (codec, change) =>
    kv.transaction(async (tx) => {
      for (const { key, value } of await tx.at(prefix, codec).scan({}))
        await tx.at("", codec).update(prefix + key, () => change(value));
    }),
  "a collection's update": (codec, change) =>
    kv.collection("orders", { codec }).update("a", (old) => old && change(old)),
  "a collection's index and update": async (codec, change) => {
    const indexes = { street: { by: (order: Order) => order.address.street, unique: true } } as const;
    const orders = kv.collection("orders", { codec, indexes });
    await orders.buildIndex("street");
    await kv.transaction(async (tx) => {
      const old = await orders.in(tx).index("street").get("s");
      if (old) await orders.in(tx).update(old.key, () => change(old.value));
    });
    expect(await orders.checkIndexes()).toEqual([]);
  },
};
const conditionalPut: Path = async (codec, change) => {
  const old = await kv.at(prefix, codec).get("a");
  if (old) await kv.at(prefix, codec).put("a", change(old.value), { ifRevision: old.revision });
};

const refusal = (part: string) => ({
  code: "invalid_value",
  outcome: "not_applied",
  message: expect.stringContaining(part),
});

const withLines =
  (change: (lines: Line[]) => Line[]): Change =>
  (old) => ({ ...old, lines: change(old.lines) });
const chair = { sku: "chair", count: 1 };

/** Each change, and the fields that it changes in the stored value. */
const changes: [string, Change, object][] = [
  ["a copy", (old) => ({ ...old, note: "m" }), { note: "m" }],
  ["a change in place", (old) => Object.assign(old, { note: "m" }), { note: "m" }],
  ["a deep copy", (old) => structuredClone(old), {}],
  ["a deleted field", ({ note: _, ...rest }) => rest, { note: undefined }],
  ["a deleted unknown field", (old) => ({ ...old, city: undefined }), { city: undefined }],
  [
    "a nested object",
    (old) => ({ ...old, address: { street: "t" } }),
    { address: { street: "t", zip: "N1" } },
  ],
  ["an added element", withLines((lines) => [chair, ...lines]), { lines: [chair, lamp, desk] }],
  ["a removed element", withLines((lines) => lines.slice(1)), { lines: [desk] }],
  ["elements reversed in place", withLines((lines) => lines.reverse()), { lines: [desk, lamp] }],
  ["no elements", withLines(() => []), { lines: [] }],
];
const elementChanges: typeof changes = [
  [
    "elements that are copied, changed and moved",
    withLines((lines) => lines.map((line) => ({ ...line, count: line.count + 1 })).reverse()),
    {
      lines: [
        { ...desk, count: 3 },
        { ...lamp, count: 2 },
      ],
    },
  ],
  [
    "an element that is changed in place",
    withLines((lines) => lines.map((line, i) => (i === 0 ? Object.assign(line, { sku: "x" }) : line))),
    { lines: [{ ...lamp, sku: "x" }, desk] },
  ],
];

describe.each([
  { library: "zod", codec: zod },
  { library: "valibot", codec: valibot },
])("R98: the fields that $library strips", ({ codec }) => {
  async function check(path: Path, cases: typeof changes): Promise<void> {
    for (const [name, change, changed] of cases) {
      await kv.deleteRange({ all: true });
      await kv.put(`${prefix}a`, stored);
      await path(codec, change);
      expect(await raw(), name).toEqual({ ...stored, ...changed });
    }
  }

  it.each(Object.entries(callbacks))("are kept by %s", (_, path) =>
    check(path, [...changes, ...elementChanges]),
  );

  it("are kept by a put with ifRevision", () => check(conditionalPut, changes));

  it("do not appear in a result", async () => {
    const orders = kv.at(prefix, codec);
    const seen = { note: "n", address: { street: "s" }, lines: [lamp, desk].map(({ colour: _, ...l }) => l) };
    const copy = withLines((lines) => lines.map((line) => ({ ...line })));
    const entries = [
      await orders.get("a"),
      await orders.update("a", (old) => old && copy(old)),
      await kv.transaction((tx) => tx.at(prefix, codec).get("a")),
    ];
    expect(entries.map((entry) => entry?.value)).toStrictEqual([seen, seen, seen]);
  });
});

describe("R98: an element of unknown origin", () => {
  const cloned: Change = (old) => {
    const copy = structuredClone(old);
    for (const line of copy.lines) line.count += 1;
    return copy;
  };

  it.each(Object.entries({ ...callbacks, conditionalPut }))("is rejected by %s", async (_, path) => {
    await expect(path(zod, cloned)).rejects.toMatchObject(refusal('elements of "lines"'));
    expect(await raw()).toEqual(stored);
  });

  it("is rejected in place of one that hides data, which may be removed first", async () => {
    const change = (lines: (old: Line[]) => Line[]) =>
      kv.at(prefix, zod).update("a", (old) => old && withLines(lines)(old));
    await expect(change((lines) => [chair, ...lines.slice(1)])).rejects.toThrow("separate updates");
    await change((lines) => lines.slice(1));
    await change((lines) => [chair, ...lines]);
    expect(await raw()).toEqual({ ...stored, lines: [chair, desk] });
  });

  it("is accepted if the schema hides nothing but spelling, or if it has another id", async () => {
    await kv.put("k", [{ name: " A ", at: "2026-03-01" }]);
    const Named = z.object({ name: z.string().trim().toLowerCase(), at: z.coerce.date().optional() });
    await kv.at("", json(Named.array())).update("k", () => [{ name: "b" }]);
    expect(await raw("k")).toEqual([{ name: "b" }]);
    await kv.put("k", [{ id: 1, x: 1 }]);
    await kv.at("", json(z.object({ id: z.number() }).array())).update("k", () => [{ id: 2 }]);
    expect(await raw("k")).toEqual([{ id: 2 }]);
  });

  it("is accepted if the schema only coerces a number", async () => {
    const view = kv.at("", json(z.object({ lines: z.object({ price: z.coerce.number() }).array() })));
    await kv.put("k", { lines: [{ price: "9.90" }, { price: "2.00" }] });
    const { value } = (await view.get("k")) ?? expect.unreachable();
    for (const one of value.lines) one.price = 5;
    await view.put("k", value);
    expect(await raw("k")).toEqual({ lines: [{ price: 5 }, { price: 5 }] });
  });

  it("is rejected if it equals several stored ones, of which one is removed", async () => {
    const view = kv.at("", json(z.object({ n: z.number() }).array()));
    const before = [1, 2].map((x) => ({ n: 1, x }));
    await kv.put("k", before);
    await view.update("k", (old) => structuredClone(old));
    await expect(view.update("k", (old) => structuredClone(old ?? []).slice(1))).rejects.toThrow(
      "elements of",
    );
    expect(await raw("k")).toEqual(before);
  });

  it("is recognized after encode has rebuilt it", async () => {
    const Price = z.codec(z.int(), z.number(), { decode: (n) => n / 100, encode: (n) => n * 100 });
    const Lines = z.object({ sku: z.string(), price: Price }).array();
    const linesOf = (price: number) => ["a", "b"].map((sku) => ({ sku, price, x: sku }));
    await kv.put("k", linesOf(100));
    const view = kv.at("", json(Lines, { encode: (lines) => z.encode(Lines, lines) }));
    await view.update("k", (old) => (old ?? []).map((line) => ({ ...line, price: 2 })).reverse());
    expect(await raw("k")).toEqual(linesOf(200).reverse());
  });

  it("is recognized by its id, also in a frozen or nested array", async () => {
    const Cell = z.object({ id: z.number(), n: z.number() }).readonly();
    await kv.put("k", [[1, 2].map((id) => ({ id, n: 0, x: id }))]);
    await kv
      .at("", json(z.array(z.array(Cell))))
      .update("k", (rows) => (rows ?? []).map((row) => row.map((cell) => ({ ...cell, n: 1 })).reverse()));
    expect(await raw("k")).toEqual([[2, 1].map((id) => ({ id, n: 1, x: id }))]);
  });
});

describe("R98: a schema that changes its input", () => {
  async function updated<T>(codec: Codec<T>, before: Json, change: (old: T) => T): Promise<unknown> {
    await kv.put("k", before);
    await kv.at("", codec).update("k", (old) => old && change(old));
    return raw("k");
  }

  it("stores the fallback of a member that it has replaced", async () => {
    const codec = json(z.object({ role: z.enum(["user", "admin"]).catch("user") }));
    expect(await updated(codec, { role: "owner", x: 1 }, (old) => old)).toEqual({ role: "user", x: 1 });
  });

  it("rejects a change that a stored field would undo, until the caller deletes that", async () => {
    const rename = (old: Record<string, unknown>) => ({ ...old, title: old["name"] ?? old["title"] });
    const codec = json(z.preprocess(rename, z.object({ title: z.string() })));
    const before = { name: "a", city: "c" };
    await expect(updated(codec, before, () => ({ title: "b" }))).rejects.toMatchObject(refusal('"name"'));
    expect(await updated(codec, before, () => ({ title: "b", name: undefined }))).toEqual({
      title: "b",
      city: "c",
    });
  });

  it("keeps a stored unknown field, and not the caller's value for it", async () => {
    const codec = json(z.object({ n: z.number() }));
    const body = { n: 2, isAdmin: true, password: "secret" };
    expect(await updated(codec, { n: 1, isAdmin: false }, () => body)).toEqual({ n: 2, isAdmin: false });
  });

  it("keeps the fields of the elements that it filters and normalizes", async () => {
    const Visit = z.object({ page: z.string().toLowerCase(), n: z.number() });
    const codec = json(z.array(Visit).transform((visits) => visits.slice(-3)));
    const visitsOf = (page: string, ...ns: number[]) => ns.map((n) => ({ page, n, x: n }));
    const after = await updated(codec, visitsOf("A", 1, 2, 3, 4), (old) => [...old, { page: "B", n: 5 }]);
    expect(after).toEqual([...visitsOf("a", 3, 4), { page: "b", n: 5 }]);
  });

  it("rejects an array that it filters only if equal elements hide fields", async () => {
    const codec = json(z.array(z.object({ n: z.number() })).transform((all) => all.slice(-2)));
    const add = (before: Json) => updated(codec, before, (old) => [...old, { n: 1 }]);
    const one = { n: 1 };
    expect(await add([one, one, one])).toEqual([one, one]);
    for (const xs of [
      [1, 2],
      [1, 2, 3],
    ])
      await expect(add(xs.map((x) => ({ n: 1, x })))).rejects.toMatchObject(refusal("tells them apart"));
  });

  it.each<[string, (n: number) => object]>([
    ["a date", (n) => ({ at: new Date(n).toISOString() })],
    ["a nested field", (n) => ({ rank: { n } })],
    ["a field beside a changed one", (n) => ({ n, name: `N${n}` })],
  ])("keeps the fields of elements that it sorts by %s", async (_, fieldsOf) => {
    const Item = z.object({
      done: z.boolean(),
      at: z.coerce.date().optional(),
      rank: z.object({ n: z.number() }).optional(),
      n: z.number().optional(),
      name: z.string().toLowerCase().optional(),
    });
    const orderOf = ({ at, rank, n }: z.infer<typeof Item>): number => Number(at ?? rank?.n ?? n);
    const codec = json(z.array(Item).transform((list) => list.sort((a, b) => orderOf(a) - orderOf(b))));
    const before = [2, 1].map((n) => ({ done: false, ...fieldsOf(n), x: n }));
    const after = await updated(codec, before, (old) =>
      old.map((item) => ({ ...item, done: true })).reverse(),
    );
    expect(after).toMatchObject([1, 2].map((x) => ({ done: true, x })));
    expect(await updated(codec, before, (old) => old.slice(1))).toMatchObject([{ x: 2 }]);
  });

  it("does not take its constant fallback for one value that has moved between keys", async () => {
    const tags = z.array(z.string()).catch([]);
    const codec = json(z.object({ n: z.number(), tags, look: z.object({ c: z.string() }).catch({ c: "" }) }));
    const before = [1, 2].map((n) => ({ n, tags: [n], look: { c: n, [`x${n}`]: n } }));
    await kv.putMany([...before, { n: 3 }].map((value) => [`k/${value.n}`, value] as const));
    await kv.transaction(async (tx) => {
      const keys = tx.at("k/", codec);
      const entries = await keys.scan({});
      await Promise.all(entries.map(({ key }) => keys.update(key, (old) => old && { ...old, n: 0 })));
    });
    const after = [{ x1: 1 }, { x2: 2 }, {}].map((x) => ({ n: 0, tags: [], look: { c: "", ...x } }));
    expect(await Promise.all(["k/1", "k/2", "k/3"].map((key) => raw(key)))).toEqual(after);
  });

  it("keeps the fields through a change of variant, unless the new one reads them", async () => {
    const open = z.object({ state: z.literal("open") });
    const closed = z.object({ state: z.literal("closed"), reason: z.string().optional() });
    const codec = json(z.discriminatedUnion("state", [open, closed]));
    const before = { state: "open", tenant: "t", reason: "earlier" };
    const close = (fields: object) => updated(codec, before, () => ({ state: "closed" as const, ...fields }));
    await expect(close({})).rejects.toMatchObject(refusal('"reason"'));
    expect(await close({ reason: "r" })).toEqual({ state: "closed", tenant: "t", reason: "r" });
  });

  it("gives an object with another id nothing of its predecessor", async () => {
    const User = z.object({ id: z.number(), name: z.string() });
    const codec = json(z.object({ owner: User, former: User.optional() }));
    const before = { owner: { id: 1, name: "a", isAdmin: true } };
    const owner = { id: 2, name: "b" };
    const moved = await updated(codec, before, (old) => ({ owner, former: old.owner }));
    expect([moved, warnings]).toEqual([{ owner, former: before.owner }, []]);
    expect(await updated(codec, before, () => ({ owner }))).toEqual({ owner });
  });

  it("stores later writes of an array that it filters", async () => {
    const codec = json(z.array(z.string()).transform((tags) => tags.filter(Boolean)));
    expect(await updated(codec, ["", "a"], (old) => [...old, "", "b"])).toEqual(["a", "b"]);
  });

  it("keeps fields with the names of Object's own properties", async () => {
    const before = JSON.parse('{"n":1,"__proto__":{"x":1},"constructor":2,"toJSON":3}');
    const after = await updated(json(z.object({ n: z.number() })), before, () => ({ n: 2 }));
    expect(JSON.stringify(after)).toBe('{"n":2,"__proto__":{"x":1},"constructor":2,"toJSON":3}');
  });
});

describe("R98: JSON that JavaScript cannot represent", () => {
  const Counter = z.object({ n: z.number() });
  const textAt = async (key: string) => (await kv.at("", text).get(key))?.value;
  async function updated(before: string, codec: Codec<{ n: number }> = json(Counter)): Promise<unknown> {
    await kv.at("", text).put("k", before);
    await kv.at("", codec).update("k", (old) => ({ ...old, n: 2 }));
    return textAt("k");
  }

  it("keeps the digits of large integers, also if they move or pass through the schema", async () => {
    const rest = `"a":9007199254740993,"b":[-${"1".repeat(30)}],"c":"\\" 9007199254740992"}`;
    expect(await updated(`{"n":1,${rest}`, json(Counter.loose()))).toBe(`{"n":2,${rest}`);
    expect(await updated(`{"n":1,${rest}`)).toBe(`{"n":2,${rest}`);
    await kv.transaction(async (tx) => {
      const counters = tx.at("", json(Counter));
      const source = await counters.get("k");
      await counters.update("copy", () => source?.value ?? null);
    });
    expect([await textAt("copy"), warnings]).toEqual([`{"n":2,${rest}`, []]);
  });

  it.each<[string, () => Promise<unknown>]>([
    ["update", () => kv.update("k", (old) => ({ ...(old as object), n: 2 }))],
    ["update with json()", () => kv.at("", json<object>()).update("k", (old) => ({ ...old, n: 2 }))],
    ["a transaction", () => kv.transaction((tx) => tx.update("k", (old) => ({ ...(old as object), n: 2 })))],
    [
      "drop",
      () =>
        kv.at("", json(Counter.loose(), { unknownFields: "drop" })).update("k", (old) => ({ ...old, n: 2 })),
    ],
  ])("keeps long numbers in %s, also those of two fields that round to one", async (_, write) => {
    const rest = '"a":1234567890123456789,"b":1234567890123456788,"c":[0.1000000000000000001],"d":0.1}';
    await kv.at("", { ...text, contentType: "application/json" }).put("k", `{"n":1,${rest}`);
    await write();
    expect(await textAt("k")).toBe(`{"n":2,${rest}`);
  });

  it("keeps them in a record without a schema", async () => {
    const key = "r!records/k";
    await kv.at("", { ...text, contentType: "application/json" }).put(key, '{"id":1234567890123456789}');
    await kv.collection("r").update("k", (old) => ({ ...(old as object), n: 2 }));
    expect(await textAt(key)).toBe('{"id":1234567890123456789,"n":2}');
  });

  it("rejects large integers that it cannot tell apart", async () => {
    const write = updated('{"n":1,"a":[9007199254740993,9007199254740992]}');
    await expect(write).rejects.toMatchObject(refusal("round to 9007199254740992"));
  });

  const deep = `${'{"a":'.repeat(20_000)}1${"}".repeat(20_000)}`;

  it.each([
    ["an infinite number", "1e999", '"x"'],
    ["a very deep value", deep, "cannot be represented"],
  ])("rejects a write that would drop %s", async (_, x, message) => {
    await expect(updated(`{"n":1,"x":${x},"y":1}`)).rejects.toMatchObject(refusal(message));
  });

  it("is read in a transaction if the schema passes it through", async () => {
    await kv.at("", text).put("k", `{"n":1,"x":${deep}}`);
    const entry = await kv.transaction((tx) => tx.at("", json(Counter.loose())).get("k"));
    expect(entry?.value.n).toBe(1);
  });
});

describe("R98: in a transaction", () => {
  const read = async (tx: Tx): Promise<Order> =>
    ((await tx.at(prefix, zod).get("a")) ?? expect.unreachable()).value;
  const afterRead = (use: (tx: Tx, order: Order) => unknown) =>
    kv.transaction(async (tx) => void (await use(tx, await read(tx))));
  const orders = () => kv.collection("orders", { codec: zod });

  it.each<[string, (tx: Tx, order: Order) => unknown]>([
    ["through the schema", (tx, order) => tx.at(prefix, zod).put("a", order)],
    ["through another schema", (tx, order) => tx.at(prefix, valibot).put("a", order)],
    ["without a schema", (tx, order) => tx.put(`${prefix}a`, order)],
    ["of a text", (tx) => tx.put(`${prefix}a`, "text")],
    ["of a collection", (tx, order) => orders().in(tx).put("a", order)],
  ])("a put %s is rejected if it would drop what the read has hidden", async (_, put) => {
    await expect(afterRead(put)).rejects.toMatchObject(refusal('"city"'));
    await expect(afterRead(put)).rejects.toThrow(/update.*delete.*unknownFields/);
    expect(await raw()).toEqual(stored);
  });

  it.each<[string, (tx: Tx, order: Order) => unknown]>([
    [
      "after a delete",
      async (tx, order) => {
        await orders().in(tx).delete("a");
        await orders().in(tx).put("a", order);
      },
    ],
    ["with drop", (tx, order) => tx.at(prefix, json(Order, { unknownFields: "drop" })).put("a", order)],
    [
      "after its own read without the schema",
      async (tx, order) => {
        await tx.get(`${prefix}a`);
        tx.put(`${prefix}a`, order);
      },
    ],
  ])("a put replaces the value %s", async (_, put) => {
    await afterRead(put);
    expect(await raw()).toEqual((await orders().get("a"))?.value);
  });

  it("a put that has all hidden fields is stored", async () => {
    await afterRead((tx) => tx.put(`${prefix}a`, { ...stored, city: "Paris" }));
    expect(await raw()).toEqual({ ...stored, city: "Paris" });
  });

  it("an update moves a value's fields within its view, and a put copies none", async () => {
    const other = { address: { street: "t" }, lines: [], tier: 1 };
    await kv.put(`${prefix}b`, other);
    await kv.transaction(async (tx) => {
      const orders = tx.at(prefix, zod);
      const [a, b] = await orders.getMany(["a", "b"]);
      if (!a || !b) throw new Error("absent");
      await orders.update("a", () => b.value);
      await orders.update("b", () => a.value);
      await tx.at("public/", zod).update("b", () => b.value);
      orders.put("copy", b.value);
    });
    expect([await raw(), await raw(`${prefix}b`)]).toEqual([other, stored]);
    for (const key of ["public/b", `${prefix}copy`]) expect(await raw(key)).not.toHaveProperty("tier");
  });

  it.each<[string, (tx: Tx, order: Order) => unknown]>([
    ["a put", (tx, order) => tx.at(prefix, zod).put("b", { ...order })],
    ["an update in another view", (tx, order) => tx.at("archive/", zod).update("a", () => order)],
  ])("a move by %s is rejected", async (_, write) => {
    const move = afterRead(async (tx, order) => {
      await write(tx, order);
      tx.delete(`${prefix}a`);
    });
    await expect(move).rejects.toMatchObject(refusal("the move"));
    expect([await raw(), await kv.count({})]).toEqual([stored, 1]);
  });

  it("repeated reads and writes keep the fields, and a value that is created again has none", async () => {
    const fresh = { address: { street: "t" }, lines: [] };
    await kv.transaction(async (tx) => {
      const orders = tx.at(prefix, zod);
      const first = await orders.get("a");
      await orders.update("a", (old) => old && { ...old, note: "m" });
      await tx.at(prefix, json(z.looseObject({}))).get("a");
      if (first) await orders.update("a", () => ({ ...first.value, lines: [...first.value.lines, chair] }));
    });
    expect([await raw(), warnings]).toEqual([{ ...stored, lines: [lamp, desk, chair] }, []]);
    await kv.transaction(async (tx) => {
      await tx.at(prefix, zod).update("a", () => null);
      await tx.at(prefix, zod).update("a", () => fresh);
    });
    expect(await raw()).toEqual(fresh);
  });
});

it("R98: an update that runs again keeps the fields of the later value", async () => {
  const { city: _, ...later } = { ...stored, tier: 1 };
  let runs = 0;
  await kv.at(prefix, zod).update("a", async (old) => {
    if (++runs === 1) await asRival(cluster.client()).put(`${prefix}a`, later);
    return old;
  });
  expect([runs, await raw()]).toEqual([2, later]);
});

it("R98: a put with ifRevision is refused, repeated and replaces an invalid value as any other", async () => {
  const orders = kv.at(prefix, zod);
  const { value, revision } = (await orders.get("a")) ?? expect.unreachable();
  const put = (order: Order, idempotencyKey: string) =>
    orders.put("a", order, { ifRevision: revision, idempotencyKey });
  const done = await put({ ...value, note: "m" }, "one");
  expect([done.ok, await put({ ...value, note: "m" }, "one")]).toEqual([true, done]);
  expect(await put({ ...value, lines: [{ sku: "lamp", count: 7 }] }, "two")).toMatchObject({ ok: false });
  const broken = await kv.put(`${prefix}a`, "broken");
  expect(await orders.put("a", value, { ifRevision: broken.revision })).toMatchObject({ ok: true });
});

describe("R98: a put with ifRevision", () => {
  const seen = { address: { street: "t" }, lines: [] };

  it("is not applied again after the unknown fields have changed", async () => {
    const { revision } = await kv.put(`${prefix}a`, stored);
    const put = () => kv.at(prefix, zod).put("a", seen, { ifRevision: revision, idempotencyKey: "changed" });
    await put();
    await kv.put(`${prefix}a`, { ...stored, city: "Paris" });
    await expect(put()).rejects.toMatchObject({ code: "idempotency_conflict" });
    expect(await raw()).toEqual({ ...stored, city: "Paris" });
  });

  it("replaces a value for which the schema throws", async () => {
    const { revision } = await kv.put("k", '"no url"');
    const urls = kv.at("", json(z.string().transform((url) => new URL(url).href)));
    expect(await urls.put("k", "http://a/", { ifRevision: revision })).toMatchObject({ ok: true });
  });
});

it("R67: an update whose conflict was not received can be repeated with its idempotency key", async () => {
  const { seams, ...options } = (cluster as Cluster).clientSeams();
  const stop = new AbortController();
  const fetch: typeof cluster.fetch = async (url, init) => {
    const response = await cluster.fetch(url, init);
    if (response.status !== 412 || stop.signal.aborted) return response;
    stop.abort(new Error("stopped"));
    throw stop.signal.reason;
  };
  const orders = new Kvorum({ ...options, urls: cluster.nodes.map(({ url }) => url), fetch, seams }).at(
    prefix,
    zod,
  );
  const change = async (old: Order | null) => {
    if (!stop.signal.aborted) await asRival(cluster.client()).put(`${prefix}a`, stored);
    return old && { ...old, note: "m" };
  };
  const idempotencyKey = "interrupted";
  await expect(orders.update("a", change, { idempotencyKey, signal: stop.signal })).rejects.toThrow(
    "stopped",
  );
  await orders.update("a", change, { idempotencyKey });
  expect(await raw()).toEqual({ ...stored, note: "m" });
});

it.each<[string, (order: Order) => Promise<unknown>]>([
  ["put", (order) => kv.at(prefix, zod).put("a", order)],
  ["putMany", (order) => kv.at(prefix, zod).putMany([["a", order]])],
  ["batch", (order) => kv.at(prefix, zod).batch([op.put("a", order)])],
  ["txn", (order) => kv.txn({ then: [op.put(`${prefix}a`, order, { codec: zod })] })],
  ["tx.put", (order) => kv.transaction((tx) => tx.at(prefix, zod).put("a", order))],
  ["a collection's put", (order) => kv.collection("orders", { codec: zod }).put("a", order)],
])("R98: %s replaces the value, whatever the process has read", async (_, put) => {
  const fresh = { address: { street: "t" }, lines: [] };
  await kv.at(prefix, zod).scan({}).toArray();
  await kv.at(prefix, zod).update("a", (old) => old);
  await put(fresh);
  expect(await raw()).toEqual(fresh);
});

it('unknownFields: "drop" writes only what the schema returns', async () => {
  const entry = await kv.at(prefix, json(Order, { unknownFields: "drop" })).update("a", (old) => old);
  expect([await raw(), warnings]).toEqual([entry?.value, []]);
  expect(await raw()).not.toHaveProperty("city");
});

describe("upgrade", () => {
  const Next = Order.extend({ remark: z.string() }).omit({ note: true });

  it("lets an update store a required field, and removes only what it omits", async () => {
    await expect(kv.at(prefix, json(Next)).update("a", (old) => old)).rejects.toThrow("remark");
    const codec = json(Next, { upgrade: ({ note, ...rest }) => ({ remark: note, ...rest }) });
    await kv.at(prefix, codec).update("a", (old) => old);
    expect(await raw()).toEqual({ ...stored, note: undefined, remark: "n" });
  });

  it("rejects a write whose value it would change in each read", async () => {
    const view = kv.at(
      "",
      json(z.object({ n: z.number() }), { upgrade: ({ n }) => ({ n: Number(n) * 100 }) }),
    );
    await expect(view.put("k", { n: 1 })).rejects.toMatchObject(refusal("upgrade"));
  });

  it("does not make an old value valid to write, and its exception names the key", async () => {
    const filling = kv.at(prefix, json(Next, { upgrade: (old) => ({ remark: "", ...old }) }));
    await expect(filling.put("b", stored as never)).rejects.toMatchObject({ code: "invalid_value" });
    const failing = kv.at(prefix, json(Next, { upgrade: () => Promise.reject(new Error("no")) }));
    await expect(failing.get("a")).rejects.toMatchObject({ code: "invalid_value", key: "a" });
  });
});
