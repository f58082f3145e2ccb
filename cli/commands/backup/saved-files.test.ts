import { fileURLToPath } from "node:url";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { CliFixture } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
  fixture.respond = () => ({ body: '{"succeeded":true,"results":[]}' });
});

afterEach(() => fixture.close());

const forms = [
  { form: "UTF-8 with a byte order mark", save: (text: string) => Buffer.from(`\ufeff${text}`) },
  {
    form: "UTF-16",
    save: (text: string) => Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le"),
  },
];

describe("--config", () => {
  const get = (content: string | Uint8Array) =>
    fixture.kvorum(["get", "k", "--config", "c.json"], { files: { "c.json": content } });

  it.each(forms)("reads $form", async ({ save }) => {
    expect(await get(save('{\n  "keyspace": "one"\n}\n'))).toMatchObject({ code: 0, err: "" });
    expect(fixture.requests[0]?.url).toBe("/v1/ks/one/kv/k");
  });

  it.each([
    ["", "c.json: not JSON: it is empty"],
    ["[]", "c.json: expected a JSON object"],
    ["null", "c.json: expected a JSON object"],
    ['{\n"token": secret\n}', "not JSON"],
    ['{\n"token" "secret"\n}', "c.json, line 2: not JSON at column 9"],
    [Buffer.from('{\n"token": "secreté"}', "latin1"), "c.json, line 2: not UTF-8"],
    [
      '{"labels": {"tls-ca": "{"},\n\n"tls-ca": "x"}',
      "c.json, line 3: unknown key tls-ca: did you mean tls_ca?",
    ],
    ['{\n"timeout": 5}', "timeout in c.json, line 2: expected a duration"],
  ])("rejects %j", async (content, want) => {
    const { code, err } = await get(content);
    expect({ code, err }).toEqual({ code: 2, err: expect.stringContaining(want) });
    expect(err).not.toContain("secret");
    expect(fixture.requests).toEqual([]);
  });

  it("rejects null in a list", async () => {
    const files = { c: '{"client": [null]}' };
    const { err } = await fixture.kvorum(["nats-config", "a.test", "--config", "c"], { files });
    expect(err).toContain("client in c, line 1: items must be strings, numbers or booleans");
  });
});

describe.each(["batch", "txn"])("%s", (command) => {
  const document = '{"ops":[\n{"get":{"key":"josé"}}]}';

  it.each(forms)("sends $form as UTF-8", async ({ save }) => {
    await fixture.kvorum([command], { input: save(document) });
    await fixture.kvorum([command, "--file", "f"], { files: { f: save(document) } });
    expect(fixture.requests.map(({ body }) => body)).toEqual([document, document]);
  });

  it("sends nothing of a Windows-1252 file", async () => {
    expect(await fixture.kvorum([command], { input: Buffer.from(document, "latin1") })).toMatchObject({
      code: 2,
      err: expect.stringContaining("standard input, line 2: not UTF-8"),
    });
    expect(fixture.requests).toEqual([]);
  });
});

it("put stores a file as it is, up to a limit", async () => {
  await fixture.kvorum(["put", "k"], { input: "\ufeffa\r\n" });
  expect(fixture.requests.map(({ body }) => body)).toEqual(["\ufeffa\r\n"]);
  const large = await fixture.kvorum(["put", "k"], { input: new Uint8Array(16 * 2 ** 20 + 1) });
  expect(large).toMatchObject({ code: 1, err: "kvorum: standard input: larger than the limit of 16 MiB\n" });
});

it("recover decodes a survey in UTF-16, and locates the damage in it", async () => {
  // The command checks that the path is a file; the fixture supplies the content.
  const path = fileURLToPath(import.meta.url);
  const files = { [path]: Buffer.from('\ufeff{"kvorum survey":1,\r\n"data":"AA', "utf16le") };
  expect(await fixture.kvorum(["recover", path], { files })).toMatchObject({
    code: 1,
    err: expect.stringContaining(`kvorum: ${path}, line 2: not JSON at column 11: `),
  });
});
