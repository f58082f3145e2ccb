/** What an import stores under which key and type, and what it replaces. @module */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { CliFixture, type Given, ndjson, problem } from "../../testing/fixture.ts";
import { StoreFixture } from "../../testing/store-fixture.ts";

let fixture: CliFixture;
let store: StoreFixture;
beforeAll(async () => {
  fixture = await CliFixture.open();
});
beforeEach(() => {
  store = new StoreFixture();
  fixture.respond = store.respond;
  fixture.requests.splice(0);
});
afterAll(() => fixture.close());

const importing = (input: string, flags = "", given: Given = {}) =>
  fixture.kvorum(["import", ...flags.split(" ").filter(Boolean)], { input, ...given });

/** The operations of all batches. */
function operations(): readonly { readonly put?: { readonly content_type?: string } }[] {
  const batches = fixture.requests.filter(({ url }) => url.endsWith("/batch"));
  return batches.flatMap(({ body }) => JSON.parse(body).ops);
}
const types = (): readonly (string | undefined)[] =>
  operations().flatMap(({ put }) => (put === undefined ? [] : [put.content_type]));

const binary = { base64: "/wAB" };
const users = "id,name\n7,Ada\n8,Bob";
const orders = "id,item\n6,ink\n7,pen\n7,pen";

describe("existing keys", () => {
  it.each(["", "--stream"])("are counted once each by a run %s", async (flag) => {
    expect(await importing(users, "--key-column id")).toEqual({ code: 0, out: "imported 2 keys\n", err: "" });
    expect(operations()).toHaveLength(2);
    const { out, err } = await importing(orders, `--key-column id --json ${flag}`);
    expect(JSON.parse(out)).toEqual({ imported: 3, expired: 0, replaced: 1 });
    expect(err).toContain('replaced 1 existing key, first "7" (--prefix');
  });

  it("are counted by a dry run, in every batch", async () => {
    for (const key of ["k1", "k1200"]) store.set(key, "old");
    const input = ndjson(...Array.from({ length: 1_500 }, (_, i) => ({ key: `k${i}`, value: "" })));
    expect((await importing(input, "--dry-run")).out).toContain('would replace 2 existing keys, first "k1"');
    expect(JSON.parse((await importing(input, "--dry-run --json")).out).replaced).toBe(2);
    expect(store.written).toEqual([]);
  });

  it("are written even if they cannot be counted", async () => {
    store.set("7", "old");
    fixture.respond = (request) =>
      request.body.includes('"get"') ? problem(403, "forbidden") : store.respond(request);
    const { out, err } = await importing(users, "--key-column id --json");
    expect(JSON.parse(out)).toEqual({ imported: 2, expired: 0, replaced: null });
    expect(err).toContain("cannot tell how many keys were replaced");
  });
});

it.each(["users!records/", "app/queues/{mail/0}/waiting/"])(
  "R99: mixes no keys with the existing ones of %s, unless that is allowed",
  async (start) => {
    expect(await importing(ndjson({ key: `${start}1`, value: "" }))).toMatchObject({ code: 0 });
    const input = ndjson({ key: "a", value: "" }, { key: `${start}2`, value: "" });
    expect(await importing(input)).toMatchObject({ code: 1, err: expect.stringContaining("--allow merge") });
    expect(store.written).toHaveLength(1);
    expect(await importing(input, "--allow merge")).toMatchObject({ code: 0 });
    expect((await importing(input, "--keyspace other")).err).toContain("no_such_keyspace");
  },
);

it("--prefix keeps two sources apart, and precedes binary keys too", async () => {
  await importing(users, "--key-column id --value-column name --prefix users/");
  const input = ndjson({ key: "7", value: "pen" }, { key: binary, value: "ink" });
  expect((await importing(input, "--prefix o/")).err).toBe("");
  expect(store.values()).toEqual({ "users/7": "Ada", "users/8": "Bob", "o/7": "pen", "6f2fff0001": "ink" });
});

it("the variables of other commands change neither keys nor types", async () => {
  const environment = { KVORUM_PREFIX: "a/", KVORUM_CONTENT_TYPE: "text/html" };
  const { err } = await importing(ndjson({ key: "a/1", value: "v" }), "", { environment });
  expect(err).toMatch(/ignoring --content-type in the environment.*\n.*ignoring --prefix/);
  expect(operations()).toEqual([{ put: { key: "a/1", value: "v" } }]);
});

describe("--content-type", () => {
  it("types the text that has no type, and counts the values that are not text", async () => {
    const rows = [
      { key: "a", value: "hi" },
      { key: "b", value: { base64: "aGk=" }, content_type: "application/octet-stream" },
      { key: "c", value: "<p>", content_type: "text/html" },
      { key: "d", value: { a: 1 } },
      { key: "e", value: binary },
    ];
    const { err } = await importing(ndjson(...rows), "--content-type Text/Plain");
    expect(types()).toEqual(["text/plain", "text/plain", "text/html", "application/json", undefined]);
    expect(err).toContain('does not apply to 1 value that is not UTF-8, first that of "e"');
  });

  it("takes a folder of Consul for no invalid JSON", async () => {
    await importing('[{"key":"a/","flags":0,"value":""}]', "--content-type application/json");
    expect(store.values()).toEqual({ "a/": "" });
  });

  it("keeps Consul's flags", async () => {
    await importing('[{"key":"a","flags":5,"value":"aGk="}]', "--content-type text/plain");
    expect(types()).toEqual(["text/plain; flags=5"]);
  });

  it("declares only valid cells as JSON", async () => {
    const flags = "--key-column id --value-column v --content-type application/json --allow invalid_json";
    const { err } = await importing("id,v\n1,[]\n2,a\n3,", flags);
    expect(types()).toEqual(["application/json", "text/plain; charset=utf-8", "text/plain; charset=utf-8"]);
    expect(err).toContain('2 values that are not JSON, first that of "2"');
  });
});

it.each([
  '{"name":"Ada"}',
  '{"id": 12345678901234567890, "2": 1.10, "1": {"value": "}\\"\\\\"}}',
  '{"base64":"YQ==","size":1}',
  '[1,["a,b"],{}]',
  "1e999",
  "false",
])("the value %s is stored as JSON, exactly as it is written", async (value) => {
  await importing(`{"key":"a\\":,","revision":{"value":1}, "valu\\u0065" : ${value} ,"ttl":null}`);
  expect(operations()).toEqual([{ put: { key: 'a":,', value, content_type: "application/json" } }]);
});
