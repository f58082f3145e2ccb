import { createServer, type RequestListener, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { afterEach, describe, expect, it } from "vitest";
import { busiestLeader } from "../servers/admin.ts";
import { Caller } from "./caller.ts";
import type { HostPort } from "./requests.ts";

const servers: Server[] = [];

async function listen(handle: RequestListener): Promise<HostPort> {
  const server = createServer(handle);
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
}

function stop(server: Server | undefined): void {
  server?.closeAllConnections();
  server?.close();
}

afterEach(() => {
  for (const server of servers.splice(0)) stop(server);
});

describe("a caller", () => {
  it("moves to the next host after a failure", async () => {
    const first = await listen((_, response) => response.end("first"));
    const second = await listen((_, response) => response.end("second"));
    const caller = new Caller([first, second], 0, 5000);
    expect(await caller.call("GET", "/")).toEqual({ kind: "answer", status: 200, body: "first" });
    stop(servers[0]);
    const kinds = [];
    for (let reply = await caller.call("GET", "/"); ; reply = await caller.call("GET", "/")) {
      kinds.push(reply.kind);
      if (reply.kind === "answer") {
        expect(reply.body).toBe("second");
        break;
      }
    }
    expect(kinds.length).toBeLessThan(4);
    caller.close();
  });

  it("reports an unknown outcome after its timeout", async () => {
    const silent = await listen(() => {});
    const caller = new Caller([silent], 0, 20);
    expect(await caller.call("PUT", "/v1/kv/a", "1")).toEqual({ kind: "lost" });
    caller.close();
  });
});

it("the node to kill is the one that leads most shards", () => {
  const shards = ["n2", "n1", "n2", null].map((leader) => ({ leader }));
  expect(busiestLeader([{ name: "n1" }, { name: "n2" }, { name: "n3" }], shards).name).toBe("n2");
});
