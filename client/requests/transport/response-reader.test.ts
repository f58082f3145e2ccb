import { expect, it } from "vitest";
import { HttpResponseReader } from "./response-reader.ts";

function read(pieces: readonly string[], ends = false) {
  const seen = { status: 0, type: null as string | null, body: "" };
  const reader = new HttpResponseReader({
    onHead: (status, headers) => Object.assign(seen, { status, type: headers.get("content-type") }),
    onBody(bytes) {
      seen.body += Buffer.from(bytes).toString("latin1");
    },
  });
  for (const piece of pieces) reader.push(Buffer.from(piece, "latin1"));
  if (ends) reader.end();
  return { ...seen, isComplete: reader.isComplete, isReusable: reader.isReusable };
}

const ok = "HTTP/1.1 200 OK\r\nContent-Type:a/b \r\n";
const chunked = `${ok}Transfer-Encoding: Chunked\r\n\r\n`;
const body = "a\r\n\r\n\xff";

it.each([
  ["a length", `${ok}Content-Length: 6\r\n\r\n${body}`, { body }],
  ["an empty body", `${ok}content-length: 0\r\n\r\n`, {}],
  ["chunks", `${chunked}2;x=y\r\na\r\r\n04\r\n\n\r\n\xff\r\n0\r\n\r\n`, { body }],
  ["a trailer", `${chunked}A\r\n0123456789\r\n0\r\nA: b\r\n\r\n`, { body: "0123456789" }],
  ["an interim response", `HTTP/1.1 103 Hints\r\nContent-Type: c\r\n\r\n${ok}Content-Length: 0\r\n\r\n`, {}],
  ["status 304", "HTTP/1.1 304\r\nContent-Length: 9\r\n\r\n", { status: 304, type: null }],
  ["Connection: close", `${ok}Connection: Close\r\nContent-Length: 0\r\n\r\n`, { isReusable: false }],
  ["HTTP/1.0", `${ok.replace("1.1", "1.0")}Content-Length: 0\r\n\r\n`, { isReusable: false }],
])("a response with %s is read alike however it is split, and no part of it is complete", (_, text, own) => {
  const expected = { status: 200, type: "a/b", body: "", isComplete: true, isReusable: true, ...own };
  expect(read([...text])).toEqual(expected);
  for (let at = 0; at < text.length; at++) {
    expect(read([text.slice(0, at), text.slice(at)])).toEqual(expected);
    expect(read([text.slice(0, at)], true).isComplete).toBe(false);
  }
  expect(read([`${text}H`])).toEqual({ ...expected, isReusable: false });
});

it("a body without a length ends with the connection", () => {
  expect(read([`${ok}\r\n`, body]).isComplete).toBe(false);
  expect(read([`${ok}\r\n`, body], true)).toMatchObject({ body, isComplete: true, isReusable: false });
});

it.each([
  ["it has no status line", "SSH-2.0\r\n\r\n"],
  ["it has no status line", 'INFO {"server_id":"a"}\r\n'],
  ["its length is invalid", `${ok}Content-Length: -1\r\n\r\n`],
  ["its length is invalid", `${ok}Content-Length: 1\r\nContent-Length: 2\r\n\r\n`],
  ["its framing is ambiguous", `${ok}Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n`],
  ["its framing is ambiguous", `${ok}Transfer-Encoding: gzip, chunked\r\n\r\n`],
  ["a chunk's size is invalid", `${chunked}0x1\r\n`],
  ["a chunk is longer than its size", `${chunked}1\r\nab\r\n`],
  ["its head or a line is too long", ok + "a".repeat(70_000)],
])("a response is rejected if %s", (why, text) => {
  expect(() => read([text])).toThrow(why);
});
