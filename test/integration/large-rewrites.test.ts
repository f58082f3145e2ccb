// @module-tag slow
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { Cluster } from "../support/launcher/cluster.ts";
import { testScope } from "../support/launcher/test-scope.ts";

const scope = testScope();
const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);

it.runIf(process.platform === "linux")(
  "R115: small requests for 200 values of 1 MiB leave a node within its memory",
  async () => {
    const cluster = await Cluster.startHealthy({
      folder: scope.folder(),
      nodes: 1,
      shards: 1,
      replicas: 1,
      commonFlags: ["--bootstrap", "--shards", "1", "--replicas", "1", "--memory", "512MiB"],
      defer: (end) => scope.defer(end),
    });
    const node = cluster.member("n1");
    const post = (path: string, content: object) =>
      node.client.call("POST", `${path}?timeout=60s`, {
        body: JSON.stringify(content),
        headers: { "content-type": "application/json" },
        timeoutMs: 90_000,
      });
    const body = randomBytes(2 ** 20);
    for (const key of keys) await node.client.call("PUT", `/v1/kv/${key}?timeout=10s`, { body });
    const touches = keys.map((key) => ({ touch: { key, ttl: "1h" } }));

    const atomic = await post("/v1/txn", { then: touches });
    expect(JSON.parse(atomic.body.toString())).toMatchObject({
      code: "request_too_large",
      detail: expect.stringContaining("64 MiB"),
    });
    const batch = await post("/v1/batch", { ops: touches });
    expect(batch.body.toString().split('"expires"')).toHaveLength(keys.length + 1);

    const status = readFileSync(`/proc/${node.process.pid}/status`, "utf8");
    expect(Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) / 1024).toBeLessThan(512);
  },
);
