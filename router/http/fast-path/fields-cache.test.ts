import { expect, it } from "vitest";
import { HeadParser } from "./head-parser.ts";

const head = (name: string, value: string, after = "x-a: 1"): Buffer =>
  Buffer.from(`PUT /v1/kv/a HTTP/1.1\r\nHost: n1\r\n${name}: ${value}\r\n${after}\r\n\r\n`, "latin1");

function parse(...heads: readonly Buffer[]): unknown {
  const parser = new HeadParser();
  const result = heads.map((bytes) => parser.read(bytes, 0)).at(-1);
  return result === "complete" ? { fields: parser.fields, end: parser.end } : result;
}

it.each(["Idempotency-Key", "kvorum-session"])(
  "a head after one with another %s parses as it does alone",
  (name) => {
    const first = head(name, "aaaaaaaa");
    const values = [
      "bbbbbbbb",
      "bbb",
      "bbbbbbbbb",
      "bbbbbbb ",
      " bbbbbbb",
      "b\r\nx-b:2",
      "bbb\nbbbb",
      "bbb\0bbbb",
      "bbb\xe9bbbb",
    ];
    for (const second of [...values.map((value) => head(name, value)), head(name, "bbbbbbbb", "x-a: 2")])
      expect(parse(first, second), JSON.stringify(second.toString())).toEqual(parse(second));
  },
);

it("leaves the headers of an earlier request unchanged", () => {
  const parser = new HeadParser();
  const all = ["aaa", "bbb", "ccc"].map((value) => {
    parser.read(head("Idempotency-Key", value), 0);
    return parser.fields;
  });
  expect(all.map(({ headers }) => headers["idempotency-key"])).toEqual(["aaa", "bbb", "ccc"]);
});
