/** Fifty kinds of schemas that the guides of zod and valibot teach, through each kind of write (R98). */
import * as v from "valibot";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import * as z from "zod";
import { type Codec, type Json, json, type Kvorum } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";

/** The schema of the field `field`, and what a user expects of a write of `given`. */
interface Case {
  readonly schema: z.ZodType | v.GenericSchema | v.GenericSchemaAsync;
  readonly given: unknown;
  /** The stored JSON; `given` by default. */
  readonly stored?: unknown;
  /** The result of a read; the stored JSON by default. */
  readonly read?: unknown;
}

/** A schema that needs its inverse. `given` is an output, and `stored` is its input. */
interface Converting extends Case {
  readonly encode: (field: never) => unknown;
}

interface Row {
  readonly field?: unknown;
  readonly count: number;
}

const iso = "2026-03-01T12:00:00.000Z";
const date = new Date(iso);
const anyText = expect.any(String);
let drawn = 0;
const nextId = (): string => `id-${++drawn}`;
const masked = (card: string): string => card.slice(-4).padStart(card.length, "*");

const Category = z.object({
  name: z.string(),
  get children() {
    return z.array(Category);
  },
});
const Tree: v.GenericSchema = v.object({ left: v.nullable(v.lazy(() => Tree)) });
const IsoDate = z.codec(z.iso.datetime(), z.date(), {
  decode: (text) => new Date(text),
  encode: (at) => at.toISOString(),
});

const storing: Record<string, Case> = {
  "zod: an object": {
    schema: z.object({ name: z.string(), age: z.int().positive() }),
    given: { age: 36, name: "Ada", password: "secret" },
    stored: { name: "Ada", age: 36 },
  },
  "zod: a strict object": { schema: z.strictObject({ name: z.string() }), given: { name: "Ada" } },
  "zod: a loose object": { schema: z.looseObject({ name: z.string() }), given: { name: "Ada", more: [1] } },
  "zod: optional and nullable fields": {
    schema: z.object({ a: z.string().optional(), b: z.string().nullable(), c: z.string().nullish() }),
    given: { a: undefined, b: null },
    stored: { b: null },
  },
  "zod: a normalized address": {
    schema: z.string().trim().toLowerCase().pipe(z.email()),
    given: " Ada@Example.com ",
    stored: "ada@example.com",
  },
  "zod: a coerced number": { schema: z.coerce.number(), given: "42", stored: 42 },
  "zod: a coerced date": { schema: z.coerce.date(), given: date, stored: iso, read: date },
  "zod: a codec of dates": { schema: IsoDate, given: date, stored: iso, read: date },
  "zod: a constant default": {
    schema: z.enum(["free", "paid"]).default("free"),
    given: undefined,
    stored: "free",
  },
  "zod: a generated default": { schema: z.string().default(nextId), given: undefined, stored: anyText },
  "zod: a prefault": {
    schema: z.string().trim().toUpperCase().prefault(" eur "),
    given: undefined,
    stored: "EUR",
  },
  "zod: a fallback": { schema: z.number().catch(0), given: "many", stored: 0 },
  "zod: a discriminated union": {
    schema: z.discriminatedUnion("state", [
      z.object({ state: z.literal("done"), result: z.string() }),
      z.object({ state: z.literal("failed"), error: z.string() }),
    ]),
    given: { state: "failed", error: "late", result: "none" },
    stored: { state: "failed", error: "late" },
  },
  "zod: an intersection": {
    schema: z.intersection(z.object({ name: z.string() }), z.object({ role: z.string() })),
    given: { name: "Ada", role: "admin" },
  },
  "zod: a record": { schema: z.record(z.string(), z.number()), given: { b: 1, a: 2 } },
  "zod: a tuple with a rest": { schema: z.tuple([z.string()], z.number()), given: ["sum", 1, 2] },
  "zod: a recursive object": {
    schema: Category,
    given: { name: "a", children: [{ name: "b", children: [] }] },
  },
  "zod: a frozen array of branded ids": {
    schema: z.array(z.object({ id: z.string().brand<"Id">() }).readonly()).readonly(),
    given: [{ id: "a" }, { id: "b" }],
  },
  "zod: an asynchronous refinement": {
    schema: z.string().refine(async (id) => id !== "taken"),
    given: "free",
  },
  "zod: a preprocessed list": {
    schema: z.preprocess((tags) => (typeof tags === "string" ? tags.split(",") : tags), z.array(z.string())),
    given: "a,b",
    stored: ["a", "b"],
  },
  "zod: a masked card number": {
    schema: z.string().transform(masked),
    given: "4111111111111234",
    stored: "************1234",
  },
  "zod: the last three elements": {
    schema: z.array(z.number()).transform((all) => all.slice(-3)),
    given: [1, 2, 3, 4, 5],
    stored: [3, 4, 5],
  },
  "zod: a blank that becomes undefined": {
    schema: z
      .string()
      .transform((text) => text.trim() || undefined)
      .optional(),
    given: " ",
    stored: undefined,
  },
  "zod: a computed field": {
    schema: z
      .object({ first: z.string(), last: z.string() })
      .transform((name) => ({ ...name, full: `${name.first} ${name.last}` })),
    given: { first: "Ada", last: "King" },
    stored: { first: "Ada", last: "King", full: "Ada King" },
  },
  "valibot: an object": {
    schema: v.object({ email: v.pipe(v.string(), v.trim(), v.email()) }),
    given: { email: " ada@example.com", password: "secret" },
    stored: { email: "ada@example.com" },
  },
  "valibot: an object with a rest": {
    schema: v.objectWithRest({ a: v.string() }, v.number()),
    given: { a: "", b: 1 },
  },
  "valibot: a partial object": {
    schema: v.partial(v.object({ a: v.string(), b: v.number() })),
    given: { b: 1 },
  },
  "valibot: a generated default for null": {
    schema: v.nullish(v.string(), nextId),
    given: null,
    stored: anyText,
  },
  "valibot: a fallback": {
    schema: v.fallback(v.picklist(["light", "dark"]), "light"),
    given: "x",
    stored: "light",
  },
  "valibot: a variant": {
    schema: v.variant("type", [
      v.object({ type: v.literal("mail"), to: v.string() }),
      v.object({ type: v.literal("hook"), url: v.pipe(v.string(), v.url()) }),
    ]),
    given: { type: "hook", url: "https://example.com/" },
  },
  "valibot: a lazy tree": { schema: Tree, given: { left: { left: null } } },
  "valibot: a clamped number": { schema: v.pipe(v.number(), v.toMaxValue(100)), given: 250, stored: 100 },
  "valibot: a rounded number": { schema: v.pipe(v.number(), v.transform(Math.round)), given: 2.6, stored: 3 },
  "valibot: filtered and sorted items": {
    schema: v.pipe(v.array(v.string()), v.filterItems(Boolean), v.sortItems()),
    given: ["b", "", "a"],
    stored: ["a", "b"],
  },
  "valibot: a normalized field of an element": {
    schema: v.array(v.object({ tag: v.pipe(v.string(), v.toLowerCase()) })),
    given: [{ tag: "B" }, { tag: "a" }],
    stored: [{ tag: "b" }, { tag: "a" }],
  },
  "valibot: a timestamp that becomes a date": {
    schema: v.pipe(v.string(), v.isoTimestamp(), v.toDate()),
    given: date,
    stored: iso,
    read: date,
  },
  "valibot: a text that becomes a URL": {
    schema: v.pipe(
      v.string(),
      v.transform((text) => new URL(text)),
    ),
    given: new URL("https://example.com"),
    stored: "https://example.com/",
    read: new URL("https://example.com"),
  },
  "valibot: an asynchronous pipeline": {
    schema: v.pipeAsync(
      v.string(),
      v.transformAsync(async (name) => name.trim()),
    ),
    given: " Ada",
    stored: "Ada",
  },
};

const converting: Record<string, Converting> = {
  "zod: cents to euros": {
    schema: z.number().transform((cents) => cents / 100),
    encode: (euros: number) => Math.round(euros * 100),
    given: 20,
    stored: 2_000,
  },
  "zod: an offset of a time": {
    schema: z.number().transform((seconds) => seconds + 30),
    encode: (seconds: number) => seconds - 30,
    given: 1_800_000_000,
    stored: 1_799_999_970,
  },
  "zod: a boolean in a text": { schema: z.stringbool(), encode: String, given: true, stored: "true" },
  "zod: a coerced bigint": {
    schema: z.coerce.bigint(),
    encode: String,
    given: 9_007_199_254_740_993n,
    stored: "9007199254740993",
  },
  "zod: renamed fields": {
    schema: z.object({ first_name: z.string() }).transform((row) => ({ firstName: row.first_name })),
    encode: (user: { firstName: string }) => ({ first_name: user.firstName }),
    given: { firstName: "Ada" },
    stored: { first_name: "Ada" },
  },
  "zod: a record that becomes a map": {
    schema: z.record(z.string(), z.number()).transform((all) => new Map(Object.entries(all))),
    encode: Object.fromEntries,
    given: new Map([["a", 1]]),
    stored: { a: 1 },
  },
  "valibot: a text that becomes a number": {
    schema: v.pipe(v.string(), v.decimal(), v.transform(Number)),
    encode: String,
    given: 1.5,
    stored: "1.5",
  },
  "valibot: JSON in a text": {
    schema: v.pipe(v.string(), v.parseJson(), v.object({ a: v.number() })),
    encode: JSON.stringify,
    given: { a: 1 },
    stored: '{"a":1}',
  },
  "valibot: an array that becomes a set": {
    schema: v.pipe(
      v.array(v.string()),
      v.transform((all) => new Set(all)),
    ),
    encode: Array.from,
    given: new Set(["a", "b"]),
    stored: ["a", "b"],
  },
};

/** No JSON is valid for these schemas, so no stored form could be read. */
const unreadable: Record<string, Case> = {
  "zod: a date with a default": { schema: z.date().default(() => date), given: undefined },
  "zod: a set": { schema: z.set(z.string()), given: new Set(["a"]) },
  "valibot: a date": { schema: v.date(), given: date },
};

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, seed: 1 });
  kv = cluster.client();
});
afterAll(() => cluster[Symbol.asyncDispose]());

function codecOf({ schema }: Case, encodeField?: Converting["encode"]): Codec<Row> {
  const row =
    schema instanceof z.ZodType
      ? z.object({ field: schema, count: z.number() })
      : v.objectAsync({ field: schema, count: v.number() });
  const encode = encodeField && (({ field, count }: Row) => ({ field: encodeField(field as never), count }));
  return json(row, { encode });
}

const raw = async (key: string) => (await kv.get(key))?.value as Record<string, Json> | undefined;
const counted = (old: Row | null): Row | null => old && { ...old, count: old.count + 1 };

async function checkWrites(key: string, codec: Codec<Row>, own: Case): Promise<void> {
  const view = kv.at("", codec);
  const copyInTransaction = () =>
    kv.transaction(async (tx) => {
      const rows = tx.at("", codec);
      rows.put(key, ((await rows.get(key)) ?? expect.unreachable()).value);
    });

  await view.put(key, { field: own.given, count: 0 });
  const stored = await raw(key);
  expect(stored).toEqual({ field: "stored" in own ? own.stored : own.given, count: 0 });
  const { value } = (await view.get(key)) ?? expect.unreachable();
  expect(value).toEqual({ field: own.read ?? stored?.["field"], count: 0 });

  await view.put(key, value);
  await copyInTransaction();
  expect(await raw(key)).toEqual(stored);

  await kv.put(key, { ...stored, newer: true });
  expect((await view.update(key, counted))?.value).toEqual({ ...value, count: 1 });
  await kv.transaction((tx) => tx.at("", codec).update(key, counted));
  await expect(copyInTransaction()).rejects.toThrow('"newer"');
  expect(await raw(key)).toEqual({ ...stored, count: 2, newer: true });

  await view.put(key, value);
  expect(await raw(key)).toEqual(stored);
}

async function checkRejected(key: string, own: Case): Promise<void> {
  const codec = codecOf(own);
  const value = { field: own.given, count: 0 };
  const writes = [
    () => kv.at("", codec).put(key, value),
    () => kv.at("", codec).update(key, () => value),
    () => kv.transaction((tx) => tx.at("", codec).put(key, value)),
  ];
  const message = expect.stringContaining("{ encode }");
  for (const write of writes)
    await expect(write()).rejects.toMatchObject({ code: "invalid_value", outcome: "not_applied", message });
  expect(await raw(key)).toBeUndefined();
}

describe("R98: an ordinary schema", () => {
  it.each(Object.entries(storing))("stores its output: %s", (key, own) =>
    checkWrites(key, codecOf(own), own),
  );

  it.each(Object.entries(converting))("needs its inverse: %s", async (key, own) => {
    await checkRejected(key, own);
    await checkWrites(key, codecOf(own, own.encode), { ...own, read: own.given });
  });

  it.each(Object.entries(unreadable))("is rejected if it accepts no JSON: %s", checkRejected);
});
