import { connect, type Socket } from "node:net";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { parseTokenFile } from "../auth/access.ts";
import { httpFixtures } from "../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);
const secrets = { greedy: "g".repeat(32), other: "o".repeat(32) };
const tokens = parseTokenFile(`${secrets.greedy} greedy:admin\n${secrets.other} other:admin`);
if (typeof tokens === "string") throw new Error(tokens);

function headersOf(name: keyof typeof secrets): Record<string, string> {
  return { host: "localhost", authorization: `Bearer ${secrets[name]}` };
}

describe("R86: a principal that has reached a limit leaves a reserve to the others", () => {
  it("of event streams", async () => {
    const fixture = createFixture({ tokens });
    fixture.onAdmin = () => undefined;
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const sockets: Socket[] = [];
    onTestFinished(() => sockets.forEach((socket) => void socket.destroy()));
    const open = (name: keyof typeof secrets): void => {
      const socket = connect({ host: "127.0.0.1", port }).on("error", () => {});
      const head = `Host: localhost\r\nAuthorization: Bearer ${secrets[name]}\r\nAccept: text/event-stream`;
      socket.write(`GET /v1/admin/events HTTP/1.1\r\n${head}\r\n\r\n`);
      sockets.push(socket);
    };
    const untilOpen = (count: number): Promise<void> =>
      vi.waitFor(() => expect(fixture.adminRequests).toHaveLength(count), 20_000);
    for (let i = 0; i < 256; i++) open("greedy");
    await untilOpen(256);
    const headers = { ...headersOf("greedy"), accept: "text/event-stream" };
    const rejected = await fixture.server.inject({ url: "/v1/admin/events", headers });
    expect(rejected.json()).toMatchObject({
      code: "too_busy",
      detail: "256 event streams are open on this node, 256 of them for greedy; the limit is 256",
    });
    open("other");
    await untilOpen(257);
  });

  it("of request bodies", async () => {
    const limits = () => ({ maxValueBytes: 1_000, maxInflightBytes: 10_000 });
    const fixture = createFixture({ tokens, limits });
    const { onWrite } = fixture;
    const put = (name: keyof typeof secrets) =>
      fixture.server.inject({
        method: "PUT",
        url: "/v1/kv/a",
        headers: headersOf(name),
        body: "v".repeat(1_000),
      });
    fixture.onWrite = () => undefined;
    for (let i = 0; i < 10; i++) void put("greedy").catch(() => {});
    await vi.waitFor(() => expect(fixture.writes).toHaveLength(10), 20_000);
    fixture.onWrite = onWrite;
    const detail = expect.stringContaining("max_inflight_bytes");
    expect((await put("greedy")).json()).toMatchObject({
      code: "too_busy",
      rejected_by: "request_bodies",
      detail,
    });
    expect((await put("other")).statusCode).toBe(200);
    expect((await put("greedy")).statusCode).toBe(429);
  });
});

it("R86: the time for which a request was held counts towards its timeout", async () => {
  const fixture = createFixture();
  const account = fixture.accounts.of({ name: "(anonymous)" });
  const patienceMs: number[] = [];
  account.admit = (request) => {
    patienceMs.push(request.patienceMs());
    setTimeout(() => request.start(), 5);
  };
  const get = (query: string) =>
    fixture.server.inject({ url: `/v1/kv/a?${query}`, headers: { host: "localhost" } });
  expect((await get("consistency=stale&timeout=30s")).statusCode).toBe(200);
  expect((await get("timeout=soon")).json()).toMatchObject({ code: "bad_parameter" });
  expect(patienceMs).toEqual([30_000, 5_000]);
  expect(fixture.reads[0]?.timeoutMs).toBeLessThan(30_000);
});
