import { expect, it, onTestFinished } from "vitest";
import { httpFixtures, rawRequest } from "../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);

async function send(line: string, header: string, body: string) {
  const fixture = createFixture();
  const { port } = await fixture.server.listen("127.0.0.1", 0);
  const head = `${line} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n${header}\r\n\r\n`;
  const response = await rawRequest(port, head + body);
  return {
    ...response,
    calls: fixture.writes.length + fixture.txns.length + fixture.adminRequests.length,
  };
}

const chunks = "2\r\n{}\r\n0\r\n\r\n";

it.each([
  "Transfer-Encoding: gzip, chunked",
  "Transfer-Encoding: gzip\r\nTransfer-Encoding: chunked",
  "Transfer-Encoding: X-Unknown ,chunked",
])("%j is 501, and nothing is stored", async (header) => {
  const { status, headers, body, calls } = await send("PUT /v1/kv/k", header, chunks);
  expect([status, headers["connection"], calls]).toEqual([501, "close", 0]);
  expect(JSON.parse(body)).toMatchObject({ code: "not_implemented", outcome: "not_applied" });
});

it.each(["PUT /v1/kv/k", "POST /v1/batch", "POST /v1/txn", "POST /v1/admin/snapshot"])(
  "%s with a compressed body is 415",
  async (line) => {
    const { status, headers, calls } = await send(line, "Content-Encoding: gzip\r\nContent-Length: 2", "{}");
    expect([status, headers["accept-encoding"], calls]).toEqual([415, "identity", 0]);
  },
);

it.each([
  ["Transfer-Encoding: Chunked", chunks],
  ["Content-Encoding: identity\r\nContent-Length: 2", "{}"],
])("%j is accepted", async (header, body) => {
  expect(await send("PUT /v1/kv/k", header, body)).toMatchObject({ status: 200, calls: 1 });
});
