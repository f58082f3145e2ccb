// @module-tag slow
/** What a write through a schema stores, against a real cluster (R98). */
import * as fc from "fast-check";
import * as v from "valibot";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import * as z from "zod";
import { bytes, type Codec, counter, json, Kvorum, op, type StandardSchemaV1, text } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import type { Cluster } from "./test-cluster.ts";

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
});

const raw = async (key = "k") => (await kv.get(key))?.value;
const escaped = (title: string) => title.replaceAll("&", "&amp;");
let drawn = 0;
const nextId = () => `id-${++drawn}`;

const needsInverse = {
  code: "invalid_value",
  outcome: "not_applied",
  message: expect.stringContaining("{ encode }"),
};

describe("R98: a default under the caller's idempotency key", () => {
  const writes: [string, (codec: Codec<unknown>, idempotencyKey: string) => Promise<unknown>][] = [
    ["put", (codec, idempotencyKey) => kv.at("", codec).put("k", {}, { idempotencyKey })],
    ["txn", (codec, idempotencyKey) => kv.txn({ then: [op.put("k", {}, { codec })] }, { idempotencyKey })],
  ];

  it.each(writes)("is stored once by %s if it is generated", async (name, write) => {
    const codec = json(z.object({ id: z.string().default(nextId) }));
    await write(codec, name);
    const first = await kv.get("k");
    await expect(write(codec, name)).rejects.toMatchObject({ outcome: "committed" });
    expect(first?.value).toEqual({ id: expect.any(String) });
    expect({ ...(await kv.at("", codec).get("k")) }).toEqual({ ...first });
  });

  it("is stored if it is constant", async () => {
    const stored = { n: 3, version: "2024-06-20", until: "2099-12-31T00:00:00.000Z" };
    const schema = z.object({
      n: z.number().default(stored.n),
      version: z.string().default(stored.version),
      until: z.coerce.date().default(new Date(stored.until)),
    });
    const put = () => kv.at("", json(schema)).put("k", {} as never, { idempotencyKey: "c" });
    expect([await put(), await raw()]).toEqual([await put(), stored]);
  });
});

describe("R98: a schema that changes its own output", () => {
  const Item = z.object({ price: z.number().transform((cents) => cents / 100), likes: z.number() });

  it("reads what is stored, and writes nothing without an inverse", async () => {
    const items = kv.at("", json(Item));
    await kv.put("k", { price: 2000, likes: 0 });
    const { value, revision } = (await items.get("k")) ?? expect.unreachable();
    expect(value).toEqual({ price: 20, likes: 0 });
    const writes = [
      () => items.put("k", value),
      () => items.put("k", value, { ifRevision: revision }),
      () => items.putMany([["k", value]]),
      () => items.batch([op.put("k", value)]),
      () => items.txn({ then: [op.put("k", value)] }),
      () => items.update("k", () => ({ ...value, likes: 1 })),
      () => kv.collection("c", { codec: json(Item) }).put("k", value),
      () => kv.queue("q", json(Item)).add(value),
    ];
    for (const write of writes) await expect(write()).rejects.toMatchObject(needsInverse);
    expect(await raw()).toEqual({ price: 2000, likes: 0 });
  });

  it.each<[string, z.ZodType, unknown]>([
    ["rounds", z.number().transform((ms) => Math.floor(ms / 1_000)), 60_000],
    [
      "renames",
      z.object({ nick_name: z.string().optional() }).transform((row) => ({ nickName: row.nick_name })),
      { nick_name: "a" },
    ],
  ])(
    "is noticed in the value read if it %s, although its next output is stable",
    async (_, schema, stored) => {
      const codec = json(schema);
      await kv.put("k", stored as never);
      const copy = kv.transaction(async (tx) =>
        tx.at("", codec).put("k", (await tx.at("", codec).get("k"))?.value),
      );
      await expect(copy).rejects.toMatchObject(needsInverse);
      await expect(kv.at("", codec).update("k", (old) => old)).rejects.toMatchObject(needsInverse);
      expect(await raw()).toEqual(stored);
    },
  );

  it.each<[string, z.ZodType]>([
    ["randomness", z.object({}).transform(() => ({ id: nextId() }))],
    ["a date that is read as text", z.object({ at: z.unknown().default(new Date(0)) })],
  ])("is rejected for %s", async (_, schema) => {
    await expect(kv.at("", json(schema)).put("k", {})).rejects.toMatchObject(needsInverse);
  });

  it("stores what encode returns, with the unknown fields", async () => {
    const Row = z
      .object({ cents: z.number(), nick_name: z.string().optional(), at: z.number() })
      .transform((row) => ({ price: row.cents / 100, nickName: row.nick_name, at: new Date(row.at) }));
    const rows = kv.at(
      "",
      json(Row, {
        encode: ({ price, nickName, at, ...rest }) => ({
          ...rest,
          cents: price * 100,
          nick_name: nickName,
          at: at.getTime(),
        }),
      }),
    );
    await rows.put("k", { price: 20, nickName: "a", at: new Date(5), password: "secret" } as never);
    expect(await raw()).toEqual({ cents: 2000, nick_name: "a", at: 5 });
    await kv.put("k", { cents: 2000, nick_name: "a", at: 5, city: "c" });
    await rows.update("k", (old) => old && { nickName: old.nickName, at: old.at, price: 21 });
    await rows.update("k", (old) => old && { ...old, price: old.price + 1, nickName: undefined });
    expect(await raw()).toEqual({ cents: 2200, at: 5, city: "c" });
    const wrong = kv.at("", json(Item, { encode: (item) => item }));
    await expect(wrong.put("new", { price: 20, likes: 0 })).rejects.toThrow("exact inverse");
  });
});

describe("R98: a schema that masks a field", () => {
  const codec = json(z.object({ card: z.string().transform((card) => `*${card.slice(-4)}`) }));
  const masked = { card: "*1234" };

  it("lets an update return and store the masked form of an earlier value", async () => {
    await kv.put("k", { card: "4111111111111234" });
    const view = kv.at("", codec);
    await view.update("k", (old) => old);
    expect(await raw()).toEqual(masked);
    expect((await view.update("k", () => ({ card: "5500000000001234" })))?.value).toEqual(masked);
  });

  it("leaves the raw form in no record, index or job", async () => {
    const value = { card: "4111111111111234" };
    const cards = kv.collection("cards", {
      codec,
      indexes: { card: { by: ({ card }) => card, unique: true } },
    });
    await cards.put("a", value);
    await kv.queue("q", codec).add(value);
    expect((await cards.index("card").get(masked.card))?.value).toEqual(masked);
    const all = await kv.at("", bytes).scan({}).toArray();
    expect(all.map(({ key, value }) => key + Buffer.from(value)).join()).not.toContain("41111111");
  });
});

describe("R98: a field that the schema strips from a value to write", () => {
  const User = z.object({
    name: z.string(),
    id: z.string().default(nextId),
    friends: z.object({ name: z.string() }).array(),
  });
  const body = { name: "a", password: "secret", friends: [{ name: "b", token: "secret" }] };
  const writes: [string, (codec: Codec<unknown>) => Promise<unknown>][] = [
    ["put", (codec) => kv.at("u!records/", codec).put("k", body)],
    ["putMany", (codec) => kv.at("u!records/", codec).putMany([["k", body]])],
    ["update", (codec) => kv.at("u!records/", codec).update("k", () => body)],
    ["a transaction", (codec) => kv.transaction((tx) => tx.at("u!records/", codec).put("k", body))],
    ["a collection", (codec) => kv.collection("u", { codec }).put("k", body)],
  ];

  it.each(writes)("is dropped by %s", async (_, write) => {
    await write(json(User));
    expect([await raw("u!records/k"), warnings]).toEqual([
      { name: "a", id: expect.any(String), friends: [{ name: "b" }] },
      [],
    ]);
  });

  it("is dropped from a job", async () => {
    const { id } = await kv.queue("q", json(User)).add(body as never);
    expect((await kv.queue("q").get(id))?.value).toEqual({
      name: "a",
      id: expect.any(String),
      friends: [{ name: "b" }],
    });
  });
});

/** One field in both libraries, and its inputs. */
type Shape = readonly [z.ZodType, v.GenericSchema, fc.Arbitrary<unknown>];

const words = fc.constantFrom("", "R&D", " Ab ", "7", "a&amp;b");
const orAbsent = (inputs: fc.Arbitrary<unknown>) => fc.option(inputs, { nil: undefined, freq: 2 });
const leaves: Shape[] = [
  [z.string(), v.string(), words],
  [z.string().transform(escaped), v.pipe(v.string(), v.transform(escaped)), words],
  [z.string().trim().toLowerCase(), v.pipe(v.string(), v.trim(), v.toLowerCase()), words],
  [
    z.string().transform(({ length }) => length),
    v.pipe(
      v.string(),
      v.transform(({ length }) => length),
    ),
    words,
  ],
  [
    z.number().transform((n) => n * 2),
    v.pipe(
      v.number(),
      v.transform((n) => n * 2),
    ),
    fc.nat(9),
  ],
  [z.coerce.number(), v.pipe(v.unknown(), v.transform(Number)), fc.constantFrom("5", 6, true)],
  [
    z.coerce.date(),
    v.pipe(
      v.string(),
      v.transform((day) => new Date(day)),
    ),
    fc.constant("2026-03-01"),
  ],
  [z.enum(["a", "b"]).catch("a"), v.fallback(v.picklist(["a", "b"]), "a"), fc.constantFrom("a", "b", "c")],
  [
    z.union([z.number(), z.string().transform(escaped)]),
    v.union([v.number(), v.pipe(v.string(), v.transform(escaped))]),
    fc.oneof(fc.nat(9), words),
  ],
];
const defaults: Shape[] = [
  [z.string().default(nextId), v.optional(v.string(), nextId), orAbsent(words)],
  [z.number().default(3), v.optional(v.number(), 3), orAbsent(fc.nat(9))],
  [
    z.string().default("&").transform(escaped),
    v.optional(v.pipe(v.string(), v.transform(escaped)), "&"),
    orAbsent(words),
  ],
];

function objectOf(fields: readonly Shape[], kind = "a"): Shape {
  const part = <T>(at: number) => Object.fromEntries(fields.map((field, i) => [`f${i}`, field[at] as T]));
  return [
    z.object({ kind: z.literal(kind), ...part<z.ZodType>(0) }),
    v.object({ kind: v.literal(kind), ...part<v.GenericSchema>(1) }),
    fc.record({ kind: fc.constant(kind), ...part<fc.Arbitrary<unknown>>(2), unknown: orAbsent(words) }),
  ];
}

function shapes(depth: number): fc.Arbitrary<Shape> {
  if (depth === 0) return fc.constantFrom(...leaves);
  const fields = fc.array(fc.oneof(shapes(depth - 1), fc.constantFrom(...leaves, ...defaults)), {
    minLength: 1,
    maxLength: 3,
  });
  return fc.oneof(
    fields.map((own) => objectOf(own)),
    shapes(depth - 1).map(
      ([zod, valibot, inputs]): Shape => [zod.array(), v.array(valibot), fc.array(inputs, { maxLength: 3 })],
    ),
    fc.tuple(fields, fields).map(([first, second]): Shape => {
      const [a, b] = [objectOf(first), objectOf(second, "b")];
      return [z.union([a[0], b[0]]), v.union([a[1], b[1]]), fc.oneof(a[2], b[2])];
    }),
  );
}

const isWritten = (write: Promise<unknown>) =>
  write.then(
    () => true,
    (error) => {
      expect(error).toMatchObject(needsInverse);
      return false;
    },
  );

it("R98: an update that changes nothing is rejected, or keeps the value and each unknown field", async () => {
  const cases = shapes(3).chain(([zod, valibot, inputs]) =>
    fc.tuple(fc.constantFrom<StandardSchemaV1>(zod, valibot), inputs),
  );
  const unknownIn = (value: unknown) =>
    JSON.stringify(value)
      .match(/"unknown":"[^"]*"/g)
      ?.sort();
  await fc.assert(
    fc.property(cases, async ([schema, input]) => {
      const view = kv.at("", json(schema));
      await kv.put("k", JSON.parse(JSON.stringify(input)));
      let read: unknown;
      const update = view.update("k", (old) => {
        read = old;
        return old;
      });
      if (await isWritten(update)) expect((await view.get("k"))?.value).toEqual(read);
      expect(unknownIn(await raw())).toEqual(unknownIn(input));
    }),
    { numRuns: 400 },
  );
});

it("R98: a put is rejected, or a put of the value read reads the same", async () => {
  const cases = shapes(2).chain(([zod, valibot, inputs]) =>
    fc.tuple(fc.constantFrom<StandardSchemaV1>(zod, valibot), inputs),
  );
  await fc.assert(
    fc.property(cases, async ([schema, input]) => {
      await kv.deleteMany(["k", "copy"]);
      const view = kv.at("", json(schema));
      if (!(await isWritten(view.put("k", input)))) return;
      expect(JSON.stringify(await raw())).not.toContain('"unknown"');
      const read = (await view.get("k"))?.value;
      for (const key of ["k", "copy"])
        if (await isWritten(view.put(key, read))) expect((await view.get(key))?.value).toEqual(read);
    }),
    { numRuns: 200 },
  );
});

it("an update keeps the TTL or lease, unless it is given another lifetime", async () => {
  await using lease = await kv.lease({ ttl: "1h" });
  const key = "c!records/k";
  const updates: ((options?: { keepTtl?: boolean; ttl?: "2h" }) => Promise<unknown>)[] = [
    (options) => kv.update(key, () => 2, options),
    (options) => kv.transaction((tx) => tx.update(key, () => 2, options)),
    () => kv.collection("c").update("k", () => 2),
  ];
  for (const lifetime of [{ ttl: "1h" } as const, { lease }])
    for (const update of updates) {
      await kv.put(key, 1, lifetime);
      const before = await kv.get(key);
      await update();
      expect({ ...(await kv.get(key)) }).toEqual({ ...before, value: 2, revision: expect.any(Number) });
    }
  for (const update of updates.slice(0, 2)) {
    await kv.put(key, 1, { lease });
    await update({ ttl: "2h" });
    expect(await kv.get(key)).toHaveProperty("expires");
    expect(await kv.get(key)).not.toHaveProperty("lease");
    await update({ keepTtl: false });
    expect(await kv.get(key)).not.toHaveProperty("expires");
  }
});

it("the updates of one key in a transaction are one operation, and keep the TTL of its put", async () => {
  await kv.transaction(async (tx) => {
    tx.put("k", 0, { ttl: "1h" });
    for (let i = 0; i < 1_001; i++) await tx.update("k", (old) => Number(old) + 1);
  });
  expect(await kv.get("k")).toMatchObject({ value: 1_001, expires: expect.any(Date) });
});

it("an increment keeps a JSON number, and a text counter stays text", async () => {
  await kv.put("number", 5);
  await kv.put("text", "5");
  const keys = ["number", "text", "absent"];
  for (const key of keys) await kv.increment(key);
  await kv.transaction(async (tx) => {
    for (const key of keys) tx.increment(key);
    expect((await tx.getMany(keys)).map((entry) => entry?.value)).toEqual([7, "7", "2"]);
  });
  expect((await kv.getMany(keys)).map((entry) => entry?.value)).toEqual([7, "7", "2"]);
  expect((await kv.at("", counter).get("number"))?.value).toBe(7);
});

it("a value that would not mean what it says gets a message with the remedy", async () => {
  class Money {
    readonly #cents = 5;
    get cents() {
      return this.#cents;
    }
  }
  await expect(kv.put("k", { price: new Money() } as never)).rejects.toThrow(/"price".*toJSON/);
  for (const schema of [z.object({ at: z.date() }), v.object({ at: v.date() })])
    await expect(kv.at("", json(schema)).put("k", { at: new Date(0) })).rejects.toThrow("z.coerce.date()");
  // The first two are what compilers make of private fields, with and without a public one.
  const cents = new WeakMap<object, number>();
  const __privateAdd = (instance: object) => cents.set(instance, 5);
  class Compiled {
    constructor(fields = {}) {
      __privateAdd(Object.assign(this, fields));
    }
  }
  const unfit = [
    new Compiled(),
    new Compiled({ id: 1 }),
    new (class {
      get cents() {
        return cents.get(this);
      }
    })(),
    new (class extends Money {
      name = "a";
    })(),
    Buffer.from("a"),
    [undefined],
    nextId,
  ];
  for (const field of unfit)
    await expect(kv.put("k", { field } as never)).rejects.toThrow("cannot be represented");
  expect(await raw()).toBeUndefined();
});

it("an instance without private data is stored", async () => {
  class Checked {
    name = this.#check("a");
    #check(name: string) {
      return name.trim();
    }
  }
  await kv.put("k", [new Checked(), new (class {})()] as never);
  expect(await raw()).toEqual([{ name: "a" }, {}]);
});

it("a view and a queue can be typed without a schema", async () => {
  const notes = kv.at("", json<{ title: string } | string>());
  await notes.put("k", "a string");
  expect([(await kv.at("", text).get("k"))?.value, (await notes.get("k"))?.value]).toEqual([
    '"a string"',
    "a string",
  ]);
  const queue = kv.queue("mails", json<{ to: string }>());
  expect((await queue.get((await queue.add({ to: "ada" })).id))?.value?.to).toBe("ada");
  expect(() => json(undefined as never)).toThrow("schema");
});
