// @module-tag slow
/** Runs the Python file of docs/guides/other-languages.md. */
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { runCommand } from "../support/launcher/command.ts";
import { root } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";

const hasPython = spawnSync("python3", ["-c", "import sys; assert sys.version_info >= (3, 8)"]).status === 0;
const scope = fileScope();

describe("with python3", () => {
  let cluster: Cluster;

  beforeEach(({ skip }) => skip(!hasPython, "there is no Python 3.8 or newer"));
  beforeAll(async () => {
    const defer = (end: () => Promise<void>): void => scope.defer(end);
    cluster = await Cluster.startHealthy({ folder: scope.folder(), shards: 3, defer });
  });

  const python = (args: readonly string[], urls: readonly string[]) =>
    runCommand("python3", ["-B", ...args], {
      folder: join(root, "docs/examples"),
      environment: { KVORUM_URL: urls.join() },
    });

  it("a lock is renewed, and reports its loss without deleting the next holder's key", async () => {
    const script = `
import os, time, kvorum_http
kv = kvorum_http.Kvorum([os.environ["KVORUM_URL"]])
key = "a lock+/?&"
read = '{"then":[{"get":{"key":"%s"}}]}' % key
expiry = lambda: kv.call("POST", "/v1/txn", read)[0]["results"][0]["expires"]
with kv.lock(key, ttl=6) as (fence, lost):
    first = expiry()
    while expiry() == first:
        time.sleep(0.1)
    print(lost.is_set(), kv.swap(key, "next", fence) > fence)
    print(lost.wait(60), kv.commit({key: fence}, {"x": 1}))
print(kv.get(key)[0])`;
    const result = await python(["-c", script], [cluster.member("n1").client.url]);
    expect(result).toEqual({ code: 0, out: "False True\nTrue False\nnext\n", err: "" });
  });

  it("a caller's idempotency key is kept, and a value is decoded by its content type", async () => {
    const script = `
import os, kvorum_http
kv = kvorum_http.Kvorum([os.environ["KVORUM_URL"]])
for name in ("Idempotency-Key", "idempotency-key"):
    kv.call("POST", kvorum_http.path_of("sum", increment=5), headers={name: "order-1"})
print(repr(kv.get("sum")[0]))
for body, kind in [("pro", "text/plain"), ("123", "text/plain; charset=utf-8"), ("", "text/plain"),
                   ("123", "application/json"), ("[1]", "application/ld+json"), ("123", "image/png")]:
    kv.call("PUT", kvorum_http.path_of("typed"), body, {"content-type": kind})
    print(repr(kv.get("typed")[0]))`;
    const result = await python(["-c", script], [cluster.member("n1").client.url]);
    expect(result).toEqual({ code: 0, out: "'5'\n'pro'\n'123'\n''\n123\n[1]\nb'123'\n", err: "" });
  });

  it("every round counts once and is watched, through a kill -9 that loses a response", async () => {
    const victim = cluster.member("n1");
    const others = cluster.clients.slice(1).map(({ url }) => url);
    const result = await python(["kvorum_http.py"], [await killAtIncrement(victim, 3), ...others]);
    const visits = Array.from({ length: 20 }, (_, i) => `visit ${i + 1}\n`).join("");
    const totals = "{'visits': 20, 'stock': 20, 'ada': -100, 'bob': 100, 'reports': 20}\n";
    expect(result).toEqual({ code: 0, out: visits + totals, err: "" });
    expect(victim.running).toBe(false);
  });
});

/**
 * A proxy that kills its node when that responds to an increment. From that request on it forwards neither
 * responses nor events, so that the increment must be retried and the watch must resume.
 * @returns its URL
 */
async function killAtIncrement(node: Member, ordinal: number): Promise<string> {
  let increments = 0;
  const server = createServer((client) => {
    const upstream = connect(node.client.port, "127.0.0.1");
    let isFatal = false;
    client.on("data", (part) => {
      if (part.includes("increment=1")) isFatal = ++increments === ordinal;
      upstream.write(part);
    });
    upstream.on("data", (part) => {
      if (isFatal) void node.kill();
      else if (increments < ordinal) client.write(part);
    });
    upstream.on("error", () => {}).on("close", () => client.end());
    client.on("error", () => {}).on("close", () => upstream.destroy());
  });
  scope.defer(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
