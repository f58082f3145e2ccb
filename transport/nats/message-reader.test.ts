import { expect, it } from "vitest";
import { MessageReader } from "./message-reader.ts";

function read(stream: string, chunkBytes: number): { events: unknown[]; isValid: boolean } {
  const events: unknown[][] = [];
  const reader = new MessageReader({
    onMessage: (...fields) => events.push(fields),
    onControl: (line) => events.push([line]),
  });
  const bytes = Buffer.from(stream);
  // One buffer for all reads, with stale content after the valid bytes.
  const chunk = Buffer.alloc(chunkBytes + 4, "\n");
  let isValid = true;
  for (let at = 0; at < bytes.length && isValid; at += chunkBytes)
    isValid = reader.push(chunk, bytes.copy(chunk, 0, at, at + chunkBytes));
  return {
    events: events.map((fields) => fields.map((it) => (Buffer.isBuffer(it) ? `${it}` : it))),
    isValid,
  };
}

it("reads messages and control lines, wherever the chunks end", () => {
  const stream = [
    "MSG a.b 1 7\r\nPING\r\n!\r\n",
    "PING\r\n",
    "MSG é 22 reply.to 0\r\n\r\n",
    "MSG a 3 42 2\r\nhi\r\n",
    "HMSG a.c 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n",
    "HMSG a.d 1 9 12 14\r\nNATS/1.0\r\n\r\nhi\r\n",
  ].join("");
  for (let chunkBytes = 1; chunkBytes <= stream.length + 1; chunkBytes++)
    expect(read(stream, chunkBytes)).toEqual({
      isValid: true,
      events: [
        [1, "a.b", "PING\r\n!", false],
        ["PING\r\n"],
        [22, "é", "", false],
        [3, "a", "hi", false],
        [1, "a.c", "", true],
        [1, "a.d", "hi", false],
      ],
    });
});

it.each([
  ["no size", "MSG a 1\r\n"],
  ["a size above any server's limit", "MSG a 1 99999999999\r\n"],
  ["headers longer than the message", "HMSG a 1 9 2\r\n"],
  ["no header size", "HMSG a 1 2\r\n"],
  ["a line without an end", "x".repeat(2 ** 20 + 1)],
])("rejects %s", (_, stream) => {
  expect(read(stream, 65_536)).toEqual({ events: [], isValid: false });
});
