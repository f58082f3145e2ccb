// @module-tag slow
import { readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { CliFixture, type Given, ndjson } from "../../testing/fixture.ts";
import { StoreFixture } from "../../testing/store-fixture.ts";

/** The output of Consul 1.7.3 and etcdctl 3.4.16. `test/migration/` runs the programs themselves. */
const recorded = (name: string): string =>
  readFileSync(new URL(`testing/${name}.json`, import.meta.url), "utf8");
const consul = recorded("consul");
const etcd = recorded("etcd");
const binary = { base64: "/wAB" };
const unlocked = { "app/": "", "app/colour": "blue", "app/josé": "añil", "app/logo": binary };
const consulValues = { ...unlocked, "app/leader": "n1" };
const etcdValues = { "app/colour": "blue", "app/empty": "", "app/josé": "añil", "6170702fff": binary };
const consulLine = '{"key":"app/colour","flags":0,"value":"Ymx1ZQ=="}\n';
const etcdLines = ndjson(...JSON.parse(etcd).kvs);
const pairs = "--key-column id --value-column name";
const unleased = "--skip leased";
const strayQuotes = 'id\tname\n7\t"Big screen\n8\tcable\n9\tmonitor 27"\n';
const report = 'Users, "active"\r\n\r\nid;name\r\n1;5\r\nTotal;5\r\nPrinted today\r\n\r\n';
const latin1 = (text: string): Buffer => Buffer.from(text, "latin1");

let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.open();
});
afterAll(() => fixture.close());

async function importing(input: NonNullable<Given["input"]>, flags = "", given: Given = {}) {
  const store = new StoreFixture();
  fixture.respond = store.respond;
  const outcome = await fixture.kvorum(["import", ...flags.split(" ").filter(Boolean)], { input, ...given });
  return { ...outcome, values: store.values() };
}

describe.each([
  ["Consul", consul, "", consulValues],
  ["Consul's HTTP API", recorded("consul-api"), "--skip locked", unlocked],
  ["etcd", etcd, unleased, etcdValues],
  ["CSV", 'id,name\n007,"a, ""b"""\njosé,\n', pairs, { "007": 'a, "b"', josé: "" }],
  ["NDJSON", ndjson({ key: "é", value: binary }), "", { é: binary }],
])("an export of %s", (_, text, flags, expected) => {
  it.each([
    ["as it is", text],
    ["twice", text + text],
    ["with a byte order mark and CRLF", `\ufeff${text.replaceAll("\n", "\r\n")}`],
    ["in UTF-16", Buffer.from(`\ufeff${text}`, "utf16le")],
    ["in gzip", gzipSync(text)],
  ])("is decoded %s", async (_, input) => {
    expect((await importing(input, flags)).values).toEqual(expected);
  });

  it("is decoded byte by byte", async () => {
    expect((await importing(text, flags, { chunkBytes: 1 })).values).toEqual(expected);
  });
});

it.each([
  ["Consul's lines", consulLine, "--format consul", { "app/colour": "blue" }],
  ["etcd's lines", etcdLines, `--format etcd ${unleased}`, etcdValues],
  ["an indented response", JSON.stringify(JSON.parse(etcd), null, 2), unleased, etcdValues],
  ["etcd's gateway, which quotes integers", etcd.replaceAll(/:(\d+)/g, ':"$1"'), unleased, etcdValues],
  [
    "an empty value before the first other",
    '{"kvs":[{"key":"YQ=="},{"key":"Yg==","value":"MQ=="}]}',
    "--format etcd",
    { a: "", b: "1" },
  ],
  ["U+FEFF in a key", '[{"key":"a\ufeff","flags":0,"value":""}]', "", { "a\ufeff": "" }],
  ["an escaped U+FEFF", '[{"key":"\\ufeffa","flags":0,"value":""}]', "", { "\ufeffa": "" }],
  [
    "lines that are declared as plain",
    consulLine,
    "--format kvorum --skip-fields flags",
    { "app/colour": "Ymx1ZQ==" },
  ],
  [
    "plain lines with a field flags",
    ndjson({ key: "a", flags: 0, value: "red" }, { key: "b", flags: 0, value: "blue" }),
    "--skip-fields flags",
    { a: "red", b: "blue" },
  ],
  [
    "rows as objects",
    "id,__proto__,\n1,2.50,\n\n,,\n",
    "--key-column id",
    { 1: '{"id":"1","__proto__":"2.50"}' },
  ],
  ["semicolons", '"id";"name"\r\n1,5;"a\r\nb"', pairs, { "1,5": "a\r\nb" }],
  ["Excel's declaration", "sep=:\nid:name\n1:a", pairs, { 1: "a" }],
  ["TSV with bare quotes", 'id\tname\n1\t{"a":1,"b":2}', pairs, { 1: '{"a":1,"b":2}' }],
  ["a header in another case", "ID;Name\n1;a", pairs, { 1: "a" }],
  [
    "stray quotes as text",
    strayQuotes,
    `${pairs} --quoting none`,
    { 7: '"Big screen', 8: "cable", 9: 'monitor 27"' },
  ],
  [
    "confirmed quotes",
    strayQuotes,
    `${pairs} --quoting rfc4180`,
    { 7: "Big screen\n8\tcable\n9\tmonitor 27" },
  ],
  ["an address", 'id,name\na,"Main St, 4\nTown, State"', pairs, { a: "Main St, 4\nTown, State" }],
  ["an address before its key", 'name,id\n"St, 4\nTown",a', pairs, { a: "St, 4\nTown" }],
  ["a letter", 'id,name\na,"Dear Ann,\n\nThanks,\nBob"', pairs, { a: "Dear Ann,\n\nThanks,\nBob" }],
  ["an address of two lines", 'id,name\na,"4 Main St\nTown, IL"', pairs, { a: "4 Main St\nTown, IL" }],
  ["a last line break", 'id,name\na,"text\n"', pairs, { a: "text\n" }],
  ["a bare quote beside a quoted cell", 'id,name,x\n1,27" monitor,"a,b"', pairs, { 1: '27" monitor' }],
  ["a cell that starts with a quoted word", 'id,name\n1,"Big" screen', pairs, { 1: '"Big" screen' }],
  ["quotes around a whole text", 'id,name\n1,"""Big"""', pairs, { 1: '"Big"' }],
  ["another delimiter in a quoted cell", '1,"a;b"', `${pairs} --columns id,name`, { 1: "a;b" }],
  ["rows that have one name of a column", "id,name\nname,Ada\nid,7", pairs, { name: "Ada", id: "7" }],
  ["confirmed names of columns", "id,name\nname,id", `${pairs} --allow column_names`, { name: "id" }],
  ["joined files with byte order marks", '\ufeff"name","id"\na,1\n'.repeat(2), pairs, { 1: "a" }],
  ["any other row as data", "id,name\nTotal,5\n1,5\ntotal,", pairs, { Total: "5", 1: "5", total: "" }],
  ["lines of JSON", 'id,name\na,"[\n1,\n2,\n3,\n4\n]"', pairs, { a: "[\n1,\n2,\n3,\n4\n]" }],
  ["the last of a key's rows", "id,name\n1,a\n1,b\n1,c", `${pairs} --allow repeats`, { 1: "c" }],
  ["rows that differ in an unused column", "id,name,x\n1,a,2\n1,a,3", pairs, { 1: "a" }],
  ["an unknown field that is null", '{"key":"a","value":"1","expires_at":null}', "", { a: "1" }],
  ["a spreadsheet's TSV cell with a line break", 'id\tname\n1\t"a\nb"', pairs, { 1: "a\nb" }],
  ["a title below Excel's declaration", "sep=:\nUsers\nid:name\n1:a", `${pairs} --skip-lines 1`, { 1: "a" }],
  ["a confirmed key Total", "id,name\n1,5\nTotal,5", `${pairs} --skip-footer 0`, { 1: "5", Total: "5" }],
  [
    "Windows-1252",
    latin1("id,name\njos\xe9,\x80 \x93a\x94"),
    `${pairs} --encoding windows-1252`,
    { josé: "€ “a”" },
  ],
  [
    "UTF-16 without a mark",
    Buffer.from("id,name\né,€", "utf16le"),
    `${pairs} --encoding utf-16le`,
    { é: "€" },
  ],
  ["NDJSON in Windows-1252", latin1('{"key":"\xe9","value":"\x80"}'), "--encoding cp1252", { é: "€" }],
  [
    "a byte order mark despite --encoding",
    "\ufeffid,name\né,a",
    `${pairs} --encoding windows-1252`,
    { é: "a" },
  ],
  ["a title, which fills few columns", "# Users\nDetails,,,Sizes\nid,name,x,y\n1,a,2,3", pairs, { 1: "a" }],
  ["a space after each delimiter", '"name", "id"\n"a, b ", 1\nc , "2"', pairs, { 1: "a, b ", 2: "c" }],
  [
    "an array of plain records",
    '[{"key":"a","value":"blue"},\n {"key":"b", "value": {"2": 1.10, "1": [12345678901234567890123, "\\"", null]}}]',
    "",
    { a: "blue", b: '{"2":1.10,"1":[12345678901234567890123,"\\"",null]}' },
  ],
  [
    "indented plain records",
    '{\n"key":"a","value":true}\n{\n"key":"b","value":2}',
    "",
    { a: "true", b: "2" },
  ],
  [
    "an array whose values could be base64",
    '[{"key":"a","value":"dark"},{"key":"b","value":"8080"},{"key":"c","value":"true"}]',
    "",
    { a: "dark", b: "8080", c: "true" },
  ],
  ["an array that is declared as plain", '[{"key":"a","value":"blue"}]', "--format kvorum", { a: "blue" }],
  ["a table without a header", "1|a", `${pairs} --columns id,name`, { 1: "a" }],
])("reads %s", async (_, input, flags, expected) => {
  expect((await importing(input, flags)).values).toEqual(expected);
});

const keysOnly = etcd.replaceAll(/,"value":"[^"]*"/g, "");
const manyRows = `id,name\n${Array.from({ length: 1_500 }, (_, i) => `${i},a\n`).join("")}`;

it.each([
  ["pass --format consul to decode it", consulLine, ""],
  ["pass --format etcd to decode it", etcdLines, ""],
  ["pass --format consul to decode it", '{"Key":"a","Flags":0,"Value":"red"}', ""],
  ["has the fields of --format etcd", etcd, "--format consul"],
  ['record 2: "value" is not base64', consul.replace("Ymx1ZQ==", "red"), ""],
  ['"flags" must be an integer', consul.replace("551615", "552000"), ""],
  ['"flags" must be an integer', '[{"key":"a","flags":"0","value":"MQ=="}]', ""],
  ["second Consul namespace", consul.replace('"flags"', '"namespace":"a","flags"'), ""],
  ["the export is incomplete", consul.trimEnd().slice(0, -1), ""],
  ["record 2: not JSON", consul.replace("},", "}"), ""],
  ["nested deeper", "[".repeat(100), ""],
  ["without --limit", etcd.replace('"count"', '"more":true,"count"'), ""],
  ["without --keys-only", keysOnly, ""],
  ["without --keys-only", keysOnly.repeat(300), "--stream"],
  ["line 13: not UTF-8", latin1(consul), ""],
  ["gzip data is damaged", gzipSync(etcd).subarray(0, -4), ""],
  ["Redis RDB file: start redis-server", "REDIS0011", ""],
  ["etcd snapshot", latin1(`${"\0".repeat(16)}\xed\xda\x0c\xed`), ""],
  ["Consul snapshot", gzipSync("meta.json\0"), ""],
  ["save it as CSV", "PK\x03\x04\x14\0", pairs],
  ["zstd -dc", latin1("(\xb5/\xfd"), ""],
  ["line 1: JSON has no comments", `// exported today\n${consul}`, ""],
  ["pass --key-column", "id,name\n1,a", ""],
  ["the file is JSON", '{"id":1,"name":"a"}\n{"id":2,"name":"b"}\n', "--key-column id"],
  ["the file is JSON", '[\n  {\n    "id": 1\n  }\n]', "--key-column id"],
  ['no column "id" among "no", "name"', "no;name\n1;a", pairs],
  ['two columns are named "a"', "id,a,a\n1,2,3", "--key-column id"],
  ["column 2 has a value, but no name", "id,\n1,2", "--key-column id"],
  ["the delimiter could be", "1,5;a", `${pairs} --columns id,name`],
  ["row 1502: has 3 cells", `${manyRows}x,y,z`, pairs],
  ["row 2: quotes join lines that are complete rows into cell 2", strayQuotes, pairs],
  ["row 2: quotes join", 'id,name,price\nA,"Phone,999\nB,Cable,5\nC,Monitor 27",300', pairs],
  ["row 3: quotes join", 'id\tname\n1\t"a\nb"\n"7\ta\n8"\tb', pairs],
  ["row 3: quotes join", 'id,name\n1,"Main St\nTown, State"\n7,"Big\n8,27"', pairs],
  ["row 2: quotes join", 'id;name\r\na;"Big, red\r\n\r\nb;27"', pairs],
  ["row 2: a quote is misplaced", 'id,name\n7,"Big\nwide\n8,27" monitor', pairs],
  ["row 2: a quote is misplaced", 'id,name\n7,"say \\"hi\\""', pairs],
  ["row 2: a quote is misplaced", 'id,name\n7,"a ""b"" c" d', pairs],
  ["row 3: has the names of columns, but differs", "id,name\n7,Ada\nname,id\nBo,8", pairs],
  ["row 3: has the names of columns", "id,name,city\n7,Ada,Rome\nID,Email,Name\n8,b@c,Bo", pairs],
  ['row 3: the key "1" is also in row 2, with other contents', "id,name\n1,a\n1,b", pairs],
  ["pass --allow repeats", ndjson({ key: { base64: "YQ==" }, value: "1" }, { key: "a", value: "2" }), ""],
  ["also in line 1", ndjson({ key: "a", value: "1", ttl: "1h" }, { key: "a", value: "1" }), ""],
  ["also in record 2", consul + consul.replace("Ymx1ZQ==", "cmVk"), ""],
  ['1 key cannot be imported (leased: 1, first "', etcd, ""],
  ["pass --skip leased", etcd, "--dry-run"],
  ["pass --skip leased", etcd, "--stream"],
  ["pass --skip leased,locked", recorded("consul-api"), unleased],
  ["pass --skip-fields expires_at", ndjson({ key: "a", value: "1", expires_at: "2030-01-01T00:00:00Z" }), ""],
  ['record 1: unknown field "ttl"', '[{"key":"a","flags":0,"value":"","ttl":"1h"}]', ""],
  [
    'line 1: the value of the key "a" is not valid JSON',
    ndjson({ key: "a", value: "{", content_type: "application/json" }),
    "",
  ],
  ["pass --allow invalid_json", "id,name\n1,[]\n2,a", `${pairs} --content-type application/json`],
  ["row 1: quotes join", 'id\t"name\n7\t27"\n8\ta', "--key-column id"],
  ["pass --quoting none", 'id\tname\n7\t"Big screen\n8\tcable', pairs],
  ["row 3 has one: if that is the header, pass --skip-lines 2", report.replace(",", ";"), pairs],
  [
    "row 6: has 1 cell, but the table has 2 columns; if this last row is not data, pass --skip-footer 1",
    report.replace("Total", "2"),
    `${pairs} --skip-lines 2`,
  ],
  ['row 3: the last row starts with "Total": pass --skip-footer 1', "id,name\n1,5\nTotal,5\n,\n", pairs],
  ['"id" is empty; if this last row is not data', "name,id\na,1\nSumme,", pairs],
  ["--encoding windows-1252", latin1("id,name\njos\xe9,a"), pairs],
  ["--encoding windows-1252", latin1('{"key":"\xe9","value":""}'), ""],
  ["--encoding utf-16le", Buffer.from("id,name\nu1,a", "utf16le"), pairs],
  ["line 2: not shift_jis", latin1("id,name\n\x81 ,a"), `${pairs} --encoding shift_jis`],
  [
    `record 1: "key" is missing among "id": to store each whole record under its "id", convert the file with jq -c '.[] | {`,
    '[{"id":7}]',
    "",
  ],
  ['"value" is missing among "key", "name"', '[{"key":"a","name":"Ada"}]', ""],
  ["record 2: only some records", '[{"key":"a","value":"x"},{"key":"b","flags":0,"value":""}]', ""],
  ["pass --skip-fields expires_at", '[{"key":"a","value":"x","expires_at":1}]', ""],
  ['row 2: the key "1 " has white space', "id,name\n1 ,a", pairs],
  ["row 2: quotes join", 'id, name\n7, "Big\n8, 27"', pairs],
  ["has 4097 bytes, but the limit is 4096", ndjson({ key: "k".repeat(4_095), value: "" }), "--prefix a/"],
  ["longer than the limit of 128 characters", consul, `--content-type text/${"x".repeat(120)}`],
  ["row 2: a quote is never closed", 'id,name\n1,"a\n2,b', pairs],
  ['row 2: the key column "id" is empty', "id,name\n,a", pairs],
])("writes nothing, and says: %s", async (cause, input, flags) => {
  const { code, err, values } = await importing(input, flags);
  expect(err).toContain(cause);
  expect({ code, values }).toEqual({ code: 1, values: {} });
});

it.each([
  ["JSON", '[{"key":"', ""],
  ["CSV", 'id,name\n1,"', pairs],
])("limits a record of %s", async (_, start, flags) => {
  const { err } = await importing(start.padEnd(27 * 2 ** 20, "x"), flags, { chunkBytes: 2 ** 16 });
  expect(err).toContain("longer than the limit of 24 MiB");
});

it.each([
  ndjson({ key: "a", value: "aGk=", base64: true }),
  '[{"key":"a","value":"hi","base64":false},{"key":"b","value":"aGk=","base64":true}]',
  ndjson({ key: "a", value: "6869", encoding: "hex" }),
  ndjson({ key: "a", value: "aGk=", format: "base64" }),
])("R131: gives no advice that would store the encoded text of %s", async (input) => {
  const { code, err } = await importing(input);
  expect([code, err.includes("--skip-fields")]).toEqual([1, false]);
  expect(err).toContain('"value":{"base64":');
});

it("--stream names the rows that it wrote before a bad one", async () => {
  const { err, values } = await importing(`${manyRows}x`, `${pairs} --stream`);
  expect(err).toContain("imported 1000 keys from rows 1-1001; no other row was written");
  expect(Object.keys(values)).toHaveLength(1_000);
});

it("keeps all 64 bits of Consul's flags, and names the keyspace of its API", async () => {
  expect((await importing(consul)).err).toContain("pass --keyspace consul");
  expect(fixture.requests.at(-1)?.body).toContain("; flags=18446744073709551615");
});

it("counts what it leaves out", async () => {
  const { out, err } = await importing(etcd, `--json ${unleased}`);
  expect(JSON.parse(out)).toEqual({ imported: 4, expired: 0, replaced: 0, left_out: { leased: 1 } });
  expect(err).toBe("kvorum: left out 1 key (leased: 1)\n");
});

it.each([
  ["5 records have the key of an earlier one", consul + consul, ""],
  ["2 cells span lines, first in row 3", 'id,name\n1,a\n2,"a\nb"\n3,"c\r\nd"', pairs],
])("imports, and warns: %s", async (warning, input, flags) => {
  expect(await importing(input, flags)).toMatchObject({ code: 0, err: expect.stringContaining(warning) });
});

it.each([1, 1_000])("skips and counts a title and a footer, in chunks of %i bytes", async (chunkBytes) => {
  const flags = `${pairs} --skip-lines 2 --skip-footer 2 --json`;
  const { out, err, values } = await importing(report, flags, { chunkBytes });
  expect(values).toEqual({ 1: "5" });
  expect(JSON.parse(out).left_out).toEqual({ footer: 2, title: 1 });
  expect(err).toContain("left out 3 rows (footer: 2, title: 1)");
});

it.each(["127.0.0.1:6379", "localhost", "[::1]:6379/1", ":secret@cache:6379"])(
  "suggests redis:// for the missing file %s",
  async (path) => {
    const { code, err } = await importing("", path);
    expect(code).toBe(2);
    expect(err).toContain(`pass redis://${path.replace(":secret@", "")};`);
    expect(err).not.toContain("secret");
  },
);

it("reads a file whose name looks like an address", async () => {
  expect((await importing("", `etcd:2379 ${unleased}`, { files: { "etcd:2379": etcd } })).values).toEqual(
    etcdValues,
  );
});

it("warns of the white space that it stores", async () => {
  const { err, values } = await importing("id,name\n1, a", pairs);
  expect(err).toContain("row 2: white space");
  expect(values).toEqual({ 1: " a" });
});

it("a dry run shows decoded rows, writes none, and notices a missing keyspace", async () => {
  const { out, values } = await importing("", `f --dry-run ${unleased}`, { files: { f: etcd } });
  expect(out).toContain("would import 4 keys, starting with\n  app/colour blue\n");
  expect(values).toEqual({});
  expect((await importing(etcd, `--dry-run --keyspace other ${unleased}`)).err).toContain("no_such_keyspace");
});

it("shows progress on a terminal, and erases it before other text", async () => {
  const { respond } = new StoreFixture();
  fixture.respond = (request) => {
    fixture.pass(1_000);
    return respond(request);
  };
  const { err } = await fixture.kvorum(["import", "--skip", "leased"], { input: etcd, terminal: true });
  expect(err).toContain("] wrote 0 of 4 keys");
  expect(err).toContain("\r\u001b[Kkvorum: left out");
});

it.each([
  "--format csv --allow empty",
  "--format etcd --key-column id --allow empty",
  "a --file b",
  "--encoding ansi",
  "--content-type json",
  "--prefix=",
  "--allow everything",
  "--key-column id --skip-footer 101",
  "redis://:secret@HOST --encoding latin1",
  "redis://:secret@HOST/1",
  "redis://:secret#@HOST",
  "redis://:secret%@HOST",
  "redis://:secret@HOST --source-tls-ca f",
  "--redis=redis://:secret@HOST",
  "from redis://:secret@HOST",
])("rejects the arguments %s, and prints no password", async (flags) => {
  const own = flags.replace("HOST", new URL(fixture.url).host);
  expect(await importing("", own)).toMatchObject({ code: 2, err: expect.not.stringContaining("secret") });
});
