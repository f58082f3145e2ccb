import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { natsNotConnected } from "../assembly/readiness.ts";
import { natsProbe } from "./nats-probe.ts";

/** Responds like the `/readyz` of a node that is not ready, or drops the connection. */
async function serve(name: string, reason: string | undefined): Promise<string> {
  const server = createServer((_request, response) => {
    if (reason === undefined) response.destroy();
    else response.writeHead(503, { "kvorum-served-by": name }).end(JSON.stringify({ reasons: [reason] }));
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it("names only a node that says itself that it has no NATS", async () => {
  const cutOff = await serve("n1", natsNotConnected);
  const nodes = [
    { name: "n1", http: cutOff },
    { name: "n2", http: cutOff },
    { name: "n3", http: await serve("n3", "the routes are not loaded") },
    { name: "n4", http: await serve("n4", undefined) },
  ];
  expect(await new Promise((resolve) => natsProbe(false)(nodes, resolve))).toEqual(["n1"]);
});
