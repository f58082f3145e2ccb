import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { expect, it, onTestFinished } from "vitest";
import { parseTokenFile, type TokenRule } from "../auth/access.ts";
import { httpFixtures, rawRequest } from "../testing/fixture.ts";
import { AcceptBurst, burstConnectionsMax } from "./accept-burst.ts";

/** Runs iterations of an event loop that each read a request, and accept one connection while any is left. */
function servedAfterEach(iterations: number, backlog: number): number[] {
  const afterPoll: (() => void)[] = [];
  const burst = new AcceptBurst((run) => afterPoll.push(run));
  let served = 0;
  return Array.from({ length: iterations }, (_, iteration) => {
    const serve = (): void => expect(iteration).toBe(served++);
    if (iteration < backlog) burst.onConnection();
    if (burst.isActive) burst.defer(serve);
    else serve();
    for (const run of afterPoll.splice(0)) run();
    return served;
  });
}

it("requests wait, in order, until a poll has accepted no connection", () => {
  expect(servedAfterEach(5, 3)).toEqual([0, 0, 0, 4, 5]);
});

it("an endless stream of connections does not starve the requests", () => {
  const served = servedAfterEach(2 * burstConnectionsMax, Number.POSITIVE_INFINITY);
  expect([...new Set(served)]).toEqual([0, burstConnectionsMax, 2 * burstConnectionsMax]);
});

it("a server accepts the connections in its backlog before it serves their requests", async () => {
  const fixture = httpFixtures(onTestFinished)();
  const { port } = await fixture.server.listen("127.0.0.1", 0);
  const respond = fixture.onRead;
  let accepted = 0;
  const onAccepted = (): void => {
    accepted += 1;
  };
  subscribe("net.server.socket", onAccepted);
  onTestFinished(() => void unsubscribe("net.server.socket", onAccepted));
  const acceptedAtReads = new Set<number>();
  fixture.onRead = (intent) => {
    acceptedAtReads.add(accepted);
    return respond(intent);
  };
  const request = "GET /v1/kv/a HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n";
  await Promise.all(Array.from({ length: 20 }, () => rawRequest(port, request)));
  expect([...acceptedAtReads]).toEqual([20]);
});

it("R83: a request whose token is revoked during the burst is not served", async () => {
  const connections = 8;
  const token = "t".repeat(32);
  const rulesOf = (text: string) => parseTokenFile(`${text} admin\n`) as TokenRule[];
  const fixture = httpFixtures(onTestFinished)({ tokens: rulesOf(token) });
  const { port } = await fixture.server.listen("127.0.0.1", 0);
  let accepted = 0;
  const onAccepted = (): void => {
    accepted += 1;
    if (accepted === connections) fixture.server.replaceTokens(rulesOf("u".repeat(32)));
  };
  subscribe("net.server.socket", onAccepted);
  onTestFinished(() => void unsubscribe("net.server.socket", onAccepted));
  const request = `PUT /v1/kv/a HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer ${token}\r\n\r\n`;
  const responses = await Promise.all(Array.from({ length: connections }, () => rawRequest(port, request)));
  expect(fixture.writes).toEqual([]);
  expect(new Set(responses.map(({ status }) => status))).toEqual(new Set([401, 503]));
});
