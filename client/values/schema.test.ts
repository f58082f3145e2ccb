import * as v from "valibot";
import { describe, expect, expectTypeOf, it } from "vitest";
import * as z from "zod";
import { KvorumError } from "../base/errors.ts";
import { type Entry, type Json, json } from "../mod.ts";
import { ClientFixture } from "../testing/fixture.ts";

interface User {
  name: string;
  age: number;
}

const libraries = [
  { library: "zod", codec: json(z.object({ name: z.string(), age: z.number() })) },
  { library: "valibot", codec: json(v.object({ name: v.string(), age: v.number() })) },
];

describe.each(libraries)("values with a $library schema", ({ codec }) => {
  it("are typed, and read back as they were written", async () => {
    const fixture = new ClientFixture();
    const users = fixture.kv.at("users/", codec);
    await fixture.settle(users.put("ada", { name: "Ada", age: 36 }));
    expect(fixture.received[0]).toMatchObject({
      what: "PUT /v1/kv/users%2Fada",
      body: '{"name":"Ada","age":36}',
    });
    fixture.answer = () => ({ body: fixture.received[0]?.body, headers: { etag: '"7"' } });
    const ada = await fixture.settle(users.get("ada"));
    expect(ada).toMatchObject({ key: "ada", value: { name: "Ada", age: 36 }, revision: 7 });
    expectTypeOf<Exclude<typeof ada, Error>>().toEqualTypeOf<Entry<User> | null>();
  });

  it("are rejected on write and on read if invalid, and the error names the field", async () => {
    const fixture = new ClientFixture();
    const users = fixture.kv.at("users/", codec);
    // @ts-expect-error: the compiler rejects it too
    const refused = await fixture.settle(users.put("ada", { name: "Ada", age: "old" }));
    expect(KvorumError.is(refused, "invalid_value") && refused.issues[0]?.path).toBeDefined();
    expect(refused).toMatchObject({ outcome: "not_applied", message: expect.stringContaining("age: ") });
    expect(fixture.received).toEqual([]);
    fixture.answer = () => ({ body: '{"name":"Ada"}', headers: { etag: '"7"' } });
    expect(await fixture.settle(users.get("ada"))).toMatchObject({ code: "invalid_value" });
  });
});

it("a schema may fill in what older values lack", async () => {
  const fixture = new ClientFixture();
  fixture.answer = () => ({ body: "{}", headers: { etag: '"7"' } });
  const flags = fixture.kv.at("flags/", json(z.object({ isOn: z.boolean().default(false) })));
  expect(await fixture.settle(flags.get("dark"))).toMatchObject({ value: { isOn: false } });
});

it("type aliases are JSON without a schema, even with optional fields", () => {
  type Note = { title: string; tags?: string[] | undefined };
  expectTypeOf<Note>().toExtend<Json>();
  expectTypeOf<{ at: Date }>().not.toExtend<Json>();
});

describe("an interface is JSON without a schema", () => {
  interface Note {
    readonly title: string;
    readonly tags?: readonly string[] | undefined;
    readonly answers: readonly Note[];
  }
  const note: Note = { title: "a", answers: [{ title: "b", answers: [] }] };

  it("is written as it is", async () => {
    const fixture = new ClientFixture();
    fixture.answer = () => ({ body: '{"revision":7}' });
    expect(await fixture.settle(fixture.kv.put("notes/1", note))).toEqual({ ok: true, revision: 7 });
    expect(await fixture.settle(fixture.kv.put("notes", [note], { ifAbsent: true }))).toMatchObject({
      ok: true,
    });
    expect(await fixture.settle(fixture.kv.at("notes/").put("2", note))).toMatchObject({ ok: true });
  });

  it("unless it contains something that JSON cannot represent, at any depth", () => {
    const { kv } = new ClientFixture();
    const notes = kv.at("notes/", json(z.object({ title: z.string() })));
    const refused = (): unknown[] => [
      // @ts-expect-error a date would come back as text
      kv.put("k", new Date(0)),
      // @ts-expect-error
      kv.put("k", { note, at: new Date(0) }),
      // @ts-expect-error
      kv.put("k", { note, read: () => note }),
      // @ts-expect-error
      kv.put("k", () => note),
      // @ts-expect-error
      kv.put("k", undefined),
      // @ts-expect-error
      kv.put("k", [note, new Map([[1, 2]])]),
      // @ts-expect-error
      kv.put("k", { note, count: 1n }),
      // @ts-expect-error
      kv.put("k", kv.get("k")),
      // @ts-expect-error a schema is stricter
      notes.put("k", { name: "a" }),
      // @ts-expect-error
      notes.put("k", { title: "a", other: 1 }),
    ];
    expect(refused).toBeTypeOf("function");
  });
});
