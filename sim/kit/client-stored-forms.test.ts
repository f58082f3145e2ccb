// @module-tag slow
/** What a write through a schema stores, against a real cluster (R98). */
import * as fc from "fast-check";
import * as v from "valibot";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import * as z from "zod";
import { type Codec, counter, json, Kvorum, op, type StandardSchemaV1, text } from "#client";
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

describe.each(["keep", "drop"] as const)("R98: with unknownFields: %s", (unknownFields) => {
  const title = z.string().transform(escaped);
  const Post = z.object({
    title,
    likes: z.number(),
    notes: z.array(z.object({ by: z.string().default("A&B").transform(escaped) })),
  });
  const codec = json(Post, { unknownFields });
  const post = { title: "R&D", likes: 0, notes: [{}, { by: "&" }] };
  const liked = (old: z.infer<typeof Post> | null) => old && { ...old, likes: old.likes + 1 };

  it.each<[string, () => Promise<unknown>]>([
    ["update", () => kv.at("p!records/", codec).update("k", liked)],
    ["a transaction", () => kv.transaction((tx) => tx.at("p!records/", codec).update("k", liked))],
    ["a collection", () => kv.collection("p", { codec }).update("k", liked)],
    [
      "a put with ifRevision",
      async () => {
        const { value, revision } = (await kv.at("p!records/", codec).get("k"))!;
        await kv.at("p!records/", codec).put("k", liked(value)!, { ifRevision: revision });
      },
    ],
  ])("%s transforms no untouched field again", async (_, like) => {
    await kv.put("p!records/k", post);
    for (let i = 0; i < 3; i++) await like();
    expect([await raw("p!records/k"), warnings]).toEqual([{ ...post, likes: 3 }, []]);
  });

  async function updated<T>(schema: z.ZodType<T>, before: unknown, change: (old: T) => T) {
    await kv.put("k", before as never);
    await kv.at("", json(schema, { unknownFields })).update("k", (old) => change(old as T));
    return raw();
  }

  it("a copy of an element keeps the stored form of its untouched fields", async () => {
    const items = z.object({ title, likes: z.number() }).array();
    const after = await updated(items, [{ title: "R&D", likes: 0 }], (old) =>
      old.map((item) => ({ ...item, likes: 1 })),
    );
    expect(after).toEqual([{ title: "R&D", likes: 1 }]);
  });

  it("an array that the schema converts and sorts loses no element", async () => {
    const sorted = (element: z.ZodType<string>) => element.array().transform((list) => list.toSorted());
    await updated(sorted(z.string().toLowerCase()), ["Zod", "Api"], (old) => [...old, "js"]);
    expect(((await raw()) as string[]).map((tag) => tag.toLowerCase()).sort()).toEqual(["api", "js", "zod"]);
    expect(await updated(sorted(z.string().toLowerCase()), ["Zod", "Api"], (old) => old.slice(1))).toEqual([
      "zod",
    ]);
    await expect(updated(sorted(title), ["z&", "a&"], (old) => old.slice(1))).rejects.toThrow("{ encode }");
  });

  it("a field that the schema computes is not stored, and one that it renames is kept", async () => {
    const stored = { coded: btoa("secret"), nick_name: "ada", likes: 0 };
    const schema = z
      .object({ coded: z.string(), nick_name: z.string().optional(), likes: z.number() })
      .transform(({ nick_name, ...rest }) => ({ ...rest, plain: atob(rest.coded), nickName: nick_name }));
    expect(await updated(schema, stored, (old) => ({ ...old, likes: 1 }))).toEqual({ ...stored, likes: 1 });
    expect(warnings).toEqual([]);
  });

  it("a random default for null is stored", async () => {
    const view = kv.at("", json(v.object({ id: v.nullish(v.string(), nextId) }), { unknownFields }));
    await view.put("k", { id: null } as never);
    expect([await raw(), warnings]).toEqual([{ id: expect.any(String) }, []]);
  });

  it("a write stores the defaults, so that all reads agree", async () => {
    const users = kv.at("", json(z.object({ id: z.string().default(nextId) }).array(), { unknownFields }));
    await users.put("k", [{}] as never);
    expect([await raw(), warnings]).toEqual([(await users.get("k"))?.value, []]);
  });
});

describe("R98: a default under the caller's idempotency key", () => {
  const writes: [string, (codec: Codec<unknown>, idempotencyKey: string) => Promise<unknown>][] = [
    ["put", (codec, idempotencyKey) => kv.at("", codec).put("k", {}, { idempotencyKey })],
    [
      "a put with ifRevision",
      (codec, idempotencyKey) => kv.at("", codec).put("k", {}, { idempotencyKey, ifRevision: 1 }),
    ],
    ["batch", (codec, idempotencyKey) => kv.batch([op.put("k", {}, { codec })], { idempotencyKey })],
    ["txn", (codec, idempotencyKey) => kv.txn({ then: [op.put("k", {}, { codec })] }, { idempotencyKey })],
  ];

  it.each(writes)("is rejected by %s if it is generated", async (_, write) => {
    const nowMs = Math.floor((cluster as Cluster).clientSeams().seams?.wallMs?.() ?? expect.unreachable());
    for (const id of [nextId, () => nowMs, () => Math.floor(nowMs / 1_000), () => new Date(nowMs)])
      await expect(write(json(z.object({ id: z.unknown().default(id) })), "once")).rejects.toThrow(
        "generated",
      );
    expect(await raw()).toBeUndefined();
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

it("R98: a schema that reads the clock writes although it ticks between validations", async () => {
  let nowMs = 1_800_000_000_000;
  const now = () => (nowMs += 1_000);
  const named = z.object({ name: z.string() });
  const schemas: StandardSchemaV1[] = [
    named.transform((user) => ({ ...user, at: now() })),
    named.extend({ at: z.number() }).transform((user) => ({ ...user, at: now() / 1_000 })),
    named.extend({ at: z.iso.datetime().catch(() => new Date(now()).toISOString()) }),
    named.extend({ seen: z.coerce.date().catch(() => new Date(now())) }),
    v.object({ name: v.string(), seen: v.fallback(v.number(), now) }),
  ];
  for (const schema of schemas) {
    const view = kv.at("", json(schema));
    await kv.delete("k");
    await view.put("k", { name: "a", at: 1, seen: "never", password: "secret" });
    await view.put("k", (await view.get("k"))?.value);
    await view.update("k", (old) => ({ ...(old as object), name: "b" }));
    expect(await raw()).toMatchObject({ name: "b" });
    expect(await raw()).not.toHaveProperty("password");
  }
});

describe("R98: a schema that changes its own output", () => {
  const Item = z.object({ price: z.number().transform((cents) => cents / 100), likes: z.number() });
  const needsInverse = {
    code: "invalid_value",
    outcome: "not_applied",
    message: expect.stringContaining("{ encode }"),
  };

  it("writes no changed field without an inverse, and keeps an untouched one", async () => {
    const items = kv.at("", json(Item));
    await kv.put("k", { price: 2000, likes: 0 });
    const { value } = (await items.get("k")) ?? expect.unreachable();
    const writes = [
      () => items.put("copy", value),
      () => items.put("k", { ...value, price: 21 }),
      () => items.update("k", () => ({ ...value, price: 21 })),
      () => kv.queue("q", json(Item)).add(value),
    ];
    for (const write of writes) await expect(write()).rejects.toMatchObject(needsInverse);
    await items.put("k", { ...value, likes: 1 });
    expect([await raw(), await raw("copy")]).toEqual([{ price: 2000, likes: 1 }, undefined]);
  });

  it("is noticed if it rounds, or ignores the field that it returns", async () => {
    await kv.put("k", 60_000);
    const seconds = kv.at("", json(z.number().transform((ms) => Math.floor(ms / 1_000))));
    await expect(seconds.update("k", () => 61)).rejects.toMatchObject(needsInverse);
    const renamed = z
      .object({ nick_name: z.string().optional() })
      .transform((row) => ({ nickName: row.nick_name }));
    await expect(kv.at("", json(renamed)).put("new", { nickName: "a" })).rejects.toMatchObject(needsInverse);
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
    const { nickName, at } = ((await rows.get("k")) ?? expect.unreachable()).value;
    await rows.put("k", { nickName, at, price: 21 });
    await rows.update("k", (old) => old && { ...old, price: old.price + 1, nickName: undefined });
    expect(await raw()).toEqual({ cents: 2200, at: 5, city: "c" });
    const wrong = kv.at("", json(Item, { encode: (item) => item }));
    await expect(wrong.put("new", { price: 20, likes: 0 })).rejects.toThrow("not the inverse");
  });

  it("needs no inverse if it only normalizes", async () => {
    const mails = kv.at("", json(z.object({ mail: z.string().trim().toLowerCase() })));
    await mails.put("k", { mail: " A@b " });
    expect((await mails.get("k"))?.value).toEqual({ mail: "a@b" });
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

  it("is dropped from a sorted array, but not if the schema declares it", async () => {
    const sorted = z
      .object({ n: z.number() })
      .array()
      .transform((list) => list.sort((a, b) => a.n - b.n));
    const renamed = z.object({ old: z.string() }).transform(({ old }) => ({ title: old }));
    const random = z.object({ n: z.number().transform(nextId) });
    const put = async (schema: StandardSchemaV1, value: unknown) => {
      await kv.at("", json(schema)).put("k", value);
      return raw();
    };
    expect(await put(sorted, [{ n: 2, x: 1 }, { n: 1 }])).toEqual([{ n: 2 }, { n: 1 }]);
    expect(await put(renamed, { old: "a", x: 1 })).toEqual({ old: "a" });
    const nested = z
      .object({ info: z.object({ name: z.string() }), nick: z.string().optional() })
      .transform(({ info, nick }) => ({ name: info.name, alias: nick }));
    expect(await put(nested, { info: { name: "a", x: 1 }, nick: "b" })).toEqual({
      info: { name: "a" },
      nick: "b",
    });
    await expect(put(random, { n: 1, x: 1 })).rejects.toThrow("another value for each read");
    const hiding = z.object({ hash: z.string().optional() }).transform(() => ({}));
    expect(await put(hiding, { hash: "h", x: 1 })).toEqual({ hash: "h" });
    const map = z.record(z.string(), z.unknown()).transform((all) => new Map(Object.entries(all)));
    expect(await put(map, { a: 1 })).toEqual({ a: 1 });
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

it("R98: two reads are equal, and an update that changes nothing stores the same value", async () => {
  const cases = shapes(3).chain(([zod, valibot, inputs]) =>
    fc.tuple(fc.constantFrom<StandardSchemaV1>(zod, valibot), inputs),
  );
  await fc.assert(
    fc.property(cases, fc.constantFrom("keep", "drop"), async ([schema, input], unknownFields) => {
      const view = kv.at("", json(schema, { unknownFields }));
      await kv.put("k", JSON.parse(JSON.stringify(input)));
      // The first update stores the defaults, and with "drop" the output for each replaced field.
      await view.update("k", (old) => old);
      const before = await raw();
      const read = (await view.get("k"))?.value;
      expect((await view.get("k"))?.value).toEqual(read);
      await view.update("k", (old) => old);
      expect([await raw(), (await view.get("k"))?.value]).toEqual([before, read]);
    }),
    { numRuns: 400 },
  );
});

it("R98: a put is rejected, or a put of the value read reads the same", async () => {
  const cases = shapes(2).chain(([zod, valibot, inputs]) =>
    fc.tuple(fc.constantFrom<StandardSchemaV1>(zod, valibot), inputs),
  );
  const isWritten = (put: Promise<unknown>) =>
    put.then(
      () => true,
      (error) => {
        expect(error).toMatchObject({ code: "invalid_value" });
        return false;
      },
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
