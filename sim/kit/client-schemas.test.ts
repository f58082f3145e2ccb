// @module-tag slow
/** A release with an old schema changes values that a newer one has written, against a real cluster. */
import * as v from "valibot";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest";
import * as z from "zod";
import { type Codec, type Json, json, Kvorum, op, type Tx, text } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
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
  "tx.get and tx.put": (codec, change) =>
    kv.transaction(async (tx) => {
      const old = await tx.at(prefix, codec).get("a");
      if (old) tx.at("", codec).put(`${prefix}a`, change(old.value));
    }),
  "tx.scan and tx.put": (codec, change) =>
    kv.transaction(async (tx) => {
      const orders = tx.at(prefix, codec);
      for (const { key, value } of await orders.scan({})) orders.put(key, change(value));
    }),
  "a collection's update": (codec, change) =>
    kv.collection("orders", { codec }).update("a", (old) => old && change(old)),
  "a collection's index and put": async (codec, change) => {
    const indexes = { street: { by: (order: Order) => order.address.street, unique: true } } as const;
    const orders = kv.collection("orders", { codec, indexes });
    await orders.buildIndex("street");
    await kv.transaction(async (tx) => {
      const old = await orders.in(tx).index("street").get("s");
      if (old) await orders.in(tx).put(old.key, change(old.value));
    });
    expect(await orders.checkIndexes()).toEqual([]);
  },
};
const conditionalPut: Path = async (codec, change) => {
  const old = await kv.at(prefix, codec).get("a");
  if (old) await kv.at(prefix, codec).put("a", change(old.value), { ifRevision: old.revision });
};

function afterGet(write: (codec: Codec<Order>, order: Order) => Promise<unknown>): Path {
  return async (codec, change) => {
    const { value } = (await kv.at(prefix, codec).get("a")) ?? expect.unreachable();
    return write(codec, change(value));
  };
}

/** The writes whose value stems from a read outside a callback. */
const puts: Record<string, Path> = {
  "a put with ifRevision": conditionalPut,
  put: afterGet((codec, order) => kv.at(prefix, codec).put("a", order)),
  putMany: afterGet((codec, order) => kv.at(prefix, codec).putMany([["a", order]])),
  "tx.put": afterGet((codec, order) => kv.transaction((tx) => tx.at(prefix, codec).put("a", order))),
  "a collection's put": afterGet((codec, order) => kv.collection("orders", { codec }).put("a", order)),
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

  it.each(Object.entries(puts))("are kept by %s after a get", (_, path) => check(path, changes));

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

  it.each(Object.entries({ ...callbacks, ...puts }))("is rejected by %s", async (_, path) => {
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

  it("is rejected if the schema would convert a number of the element again", async () => {
    const seconds = z.number().transform((ms) => Math.floor(ms / 1_000));
    const view = kv.at("", json(z.object({ sku: z.string(), time: seconds }).array()));
    const stored = [{ sku: "a", time: 60_000 }];
    await kv.put("k", stored);
    const { value } = (await view.get("k")) ?? expect.unreachable();
    const renamed = value.map((line) => ({ ...line, sku: "b" }));
    await expect(view.put("k", renamed)).rejects.toThrow("elements of");
    await expect(view.update("k", () => renamed)).rejects.toThrow("elements of");
    expect(await raw("k")).toEqual(stored);
  });

  it("is rejected if the schema has replaced a member of an enum", async () => {
    const view = kv.at("", json(z.object({ role: z.enum(["user"]).catch("user"), n: z.number() }).array()));
    await kv.put("k", [{ role: "owner", n: 1 }]);
    await expect(view.update("k", () => [{ role: "user" as const, n: 2 }])).rejects.toThrow("elements of");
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

  it("keeps a member that it has replaced with a fallback, unless the caller changes it", async () => {
    const Role = z.enum(["user", "admin"]).catch("user");
    const codec = json(z.object({ role: Role, roles: z.array(Role), n: z.number().default(0) }));
    const before = { role: "owner", roles: ["owner", "admin"] };
    expect(await updated(codec, before, (old) => ({ ...old, roles: old.roles.reverse() }))).toEqual({
      role: "owner",
      roles: ["admin", "owner"],
      n: 0,
    });
    expect(await updated(codec, before, (old) => ({ ...old, role: "admin" as const }))).toMatchObject({
      role: "admin",
    });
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

  it("rejects a change of an array that it sorts only if the elements hide data", async () => {
    const sorted = z.array(z.object({ n: z.number() })).transform((list) => list.sort((a, b) => a.n - b.n));
    const before = [2, 1].map((n) => ({ n, x: n }));
    expect(await updated(json(sorted), before, (old) => old)).toEqual(before);
    await expect(updated(json(sorted), before, (old) => old.slice(1))).rejects.toMatchObject(refusal("sort"));
    expect(await updated(json(sorted), [{ n: 2 }, { n: 1 }], (old) => old.slice(1))).toEqual([{ n: 2 }]);
  });

  it.each<[string, (n: number) => object]>([
    ["a date", (n) => ({ at: new Date(n).toISOString() })],
    ["a nested field", (n) => ({ rank: { n } })],
    ["a field beside a changed one", (n) => ({ n, name: `N${n}` })],
  ])("notices that it has sorted an array by %s", async (_, fieldsOf) => {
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
    await expect(updated(codec, before, (old) => old.slice(0, 1))).rejects.toMatchObject(refusal("sort"));
  });

  it("does not take its constant fallback for one value that has moved between keys", async () => {
    const tags = z.array(z.string()).catch([]);
    const codec = json(z.object({ n: z.number(), tags, look: z.object({ c: z.string() }).catch({ c: "" }) }));
    const before = [1, 2].map((n) => ({ n, tags: [n], look: { c: n, [`x${n}`]: n } }));
    await kv.putMany([...before, { n: 3 }].map((value) => [`k/${value.n}`, value] as const));
    await kv.transaction(async (tx) => {
      const keys = tx.at("k/", codec);
      for (const { key, value } of await keys.scan({})) keys.put(key, { ...value, n: 0 });
    });
    const after = [...before, {}].map((value) => ({ ...value, n: 0 }));
    expect([await Promise.all(["k/1", "k/2", "k/3"].map((key) => raw(key))), warnings]).toEqual([after, []]);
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

  it("rejects a value with more unknown fields than it tries one by one", async () => {
    const codec = json(
      z.preprocess((old: object) => ({ ...old, has: "x" in old }), z.object({ has: z.boolean() })),
    );
    const fields = Object.fromEntries(Array.from({ length: 70 }, (_, i) => [`f${i}`, i]));
    const write = updated(codec, { x: 1, ...fields }, () => ({ has: false }));
    await expect(write).rejects.toMatchObject(refusal("more than 64"));
  });

  it("rejects a write that drops the members that it has filtered from an array", async () => {
    const codec = json(z.array(z.string()).transform((roles) => roles.filter((role) => role !== "owner")));
    expect([await updated(codec, ["owner", "a"], (old) => old), warnings]).toEqual([["owner", "a"], []]);
    await expect(updated(codec, ["owner", "a"], (old) => [...old, "b"])).rejects.toMatchObject(
      refusal("filter"),
    );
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
      counters.put("copy", (await counters.get("k"))?.value ?? { n: 0 });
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
    ["an infinite number", "1e999"],
    ["a very deep value", deep],
  ])("rejects a write that would drop %s", async (_, x) => {
    await expect(updated(`{"n":1,"x":${x},"y":1}`)).rejects.toMatchObject(refusal('"x"'));
  });

  it("is read in a transaction if the schema passes it through", async () => {
    await kv.at("", text).put("k", `{"n":1,"x":${deep}}`);
    const entry = await kv.transaction((tx) => tx.at("", json(Counter.loose())).get("k"));
    expect(entry?.value.n).toBe(1);
  });
});

describe("R98: in a transaction", () => {
  it("a put after a delete keeps the fields only for a copy of the value read", async () => {
    const orders = kv.collection("orders", { codec: zod });
    const recreate = (change: Change) =>
      kv.transaction(async (tx) => {
        const { value } = (await orders.in(tx).get("a")) ?? expect.unreachable();
        await orders.in(tx).delete("a");
        await orders.in(tx).put("a", change(value));
        return value;
      });
    const read = await recreate((old) => ({ ...old, note: "m" }));
    expect([await raw(), warnings]).toEqual([{ ...stored, note: "m" }, []]);
    expect(Object.getOwnPropertySymbols(read)).toEqual([]);
    const fresh = { address: { street: "t" }, lines: [] };
    await recreate(() => fresh);
    expect(await raw()).toEqual(fresh);
  });

  it("a value takes its fields along within its view, and not to another", async () => {
    const other = { address: { street: "t" }, lines: [], tier: 1 };
    await kv.put(`${prefix}b`, other);
    await kv.transaction(async (tx) => {
      const orders = tx.at(prefix, zod);
      const [a, b] = await orders.getMany(["a", "b"]);
      if (!a || !b) throw new Error("absent");
      orders.put("a", b.value);
      orders.put("b", a.value);
      tx.at("public/", zod).put("b", b.value);
    });
    expect([await raw(), await raw(`${prefix}b`)]).toEqual([other, stored]);
    expect(await raw("public/b")).not.toHaveProperty("tier");
  });

  it("a move to another view, and a write without the codec, are rejected", async () => {
    const write = (use: (tx: Tx, order: Order) => void) =>
      kv.transaction(async (tx) =>
        use(tx, ((await tx.at(prefix, zod).get("a")) ?? expect.unreachable()).value),
      );
    const move = write((tx, order) => {
      tx.at("archive/", zod).put("a", order);
      tx.delete(`${prefix}a`);
    });
    await expect(move).rejects.toMatchObject(refusal("another view"));
    await expect(write((tx, order) => tx.put(`${prefix}a`, order))).rejects.toMatchObject(
      refusal("that codec"),
    );
    expect([await raw(), await raw("archive/a")]).toEqual([stored, undefined]);
  });

  it("repeated reads and writes keep the fields, and a value that is created again has none", async () => {
    const fresh = { address: { street: "t" }, lines: [] };
    await kv.transaction(async (tx) => {
      const orders = tx.at(prefix, zod);
      const first = await orders.get("a");
      await orders.update("a", (old) => old && { ...old, note: "m" });
      await tx.at(prefix, json(z.looseObject({}))).get("a");
      if (first) orders.put("a", { ...first.value, lines: [...first.value.lines, chair] });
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
    if (++runs === 1) await cluster.client().put(`${prefix}a`, later);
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

  it("is recognized as a repeat after another release has added a field", async () => {
    const { revision } = await kv.put(`${prefix}a`, seen);
    const options = { ifRevision: revision, idempotencyKey: "added", action: "edit" };
    const done = await kv.at(prefix, zod).put("a", seen, options);
    await kv.put(`${prefix}a`, stored);
    expect([await kv.at(prefix, zod).put("a", seen, options), warnings]).toEqual([done, []]);
  });

  it("has an unknown outcome if it is repeated after a field that it kept has changed", async () => {
    const { revision } = await kv.put(`${prefix}a`, stored);
    const put = () => kv.at(prefix, zod).put("a", seen, { ifRevision: revision, idempotencyKey: "changed" });
    await put();
    await kv.put(`${prefix}a`, { ...stored, city: "Paris" });
    await expect(put()).rejects.toMatchObject({ code: "idempotency_conflict", outcome: "unknown" });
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
    if (!stop.signal.aborted) await cluster.client().put(`${prefix}a`, stored);
    return old && { ...old, note: "m" };
  };
  const idempotencyKey = "interrupted";
  await expect(orders.update("a", change, { idempotencyKey, signal: stop.signal })).rejects.toThrow(
    "stopped",
  );
  await orders.update("a", change, { idempotencyKey });
  expect(await raw()).toEqual({ ...stored, note: "m" });
});

describe("R98: a put without a condition", () => {
  const seen: z.output<typeof Order> = { address: { street: "t" }, lines: [] };

  it("replaces a value that the process has not read", async () => {
    await kv.at(prefix, json(Order.extend({}))).put("a", seen);
    expect(await raw()).toEqual(seen);
  });

  it("keeps the present unknown fields, and none of a deleted value", async () => {
    const orders = kv.at(prefix, json(Order.extend({})));
    await orders.get("a");
    await kv.put(`${prefix}a`, { ...seen, city: "Paris" });
    await orders.put("a", seen);
    expect(await raw()).toEqual({ ...seen, city: "Paris" });
    await Promise.all([orders.delete("a"), orders.put("a", seen)]);
    expect(await raw()).toEqual(seen);
  });

  it.each<[string, (codec: Codec<Order>) => Promise<unknown>]>([
    ["its history", (codec) => kv.at(prefix, codec).history("h").toArray()],
    [
      "its name in another keyspace",
      async (codec) => {
        await kv.admin.createKeyspace({ name: "other" });
        await kv.keyspace("other").put(`${prefix}h`, seen);
        await kv.keyspace("other").at(prefix, codec).get("h");
      },
    ],
  ])("keeps them after a read of %s has hidden nothing", async (_, read) => {
    const codec = json(Order.extend({}));
    await kv.put(`${prefix}h`, seen);
    await kv.put(`${prefix}h`, { ...seen, city: "Paris" });
    await kv.at(prefix, codec).get("h");
    await read(codec);
    await kv.at(prefix, codec).put("h", seen);
    expect(await raw(`${prefix}h`)).toEqual({ ...seen, city: "Paris" });
  });

  it("keeps them after more reads than the client remembers", async () => {
    const codec = json(Order.extend({}));
    await kv.at(prefix, codec).get("a");
    await kv.putMany(Array.from({ length: 10_000 }, (_, i) => [`other/${i}`, { ...seen, x: i }] as const));
    await kv.at("other/", codec).scan({}).toArray();
    await kv.at(prefix, codec).put("a", seen);
    expect(await raw()).toMatchObject({ city: "London" });
  });

  it("is rejected as an operation, which cannot read its key", async () => {
    const codec = json(Order.extend({}));
    await kv.at(prefix, codec).get("a");
    const requests = [
      () => kv.txn({ then: [op.put(`${prefix}a`, seen, { codec })] }),
      () => kv.at(prefix, codec).batch([op.put("a", seen)]),
    ];
    for (const request of requests) await expect(request()).rejects.toMatchObject(refusal("transaction"));
    await kv.txn({ then: [op.put(`${prefix}b`, seen, { codec })] });
    expect([await raw(), await raw(`${prefix}b`)]).toEqual([stored, seen]);
  });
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

  it("does not make an old value valid to write, and its exception names the key", async () => {
    const filling = kv.at(prefix, json(Next, { upgrade: (old) => ({ remark: "", ...old }) }));
    await expect(filling.put("b", stored as never)).rejects.toMatchObject({ code: "invalid_value" });
    const failing = kv.at(prefix, json(Next, { upgrade: () => Promise.reject(new Error("no")) }));
    await expect(failing.get("a")).rejects.toMatchObject({ code: "invalid_value", key: "a" });
  });
});
