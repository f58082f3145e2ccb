// @module-tag slow
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { startTestCluster, type TestCluster } from "kvorum/testing";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { deliver, pretendToSend, report, type Send, welcome } from "./jobs.ts";
import { openSettings } from "./settings.ts";
import { bookSales, openShop } from "./shop.ts";

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1 });
});

afterAll(async () => {
  await cluster.check();
  await cluster[Symbol.asyncDispose]();
});

/** Advances the cluster's clock until the assertions hold. */
function eventually(assert: () => unknown): Promise<void> {
  const step = async (): Promise<boolean> => {
    await cluster.advance("200ms");
    await assert();
    return true;
  };
  return expect.poll(step, { interval: 1 }).toBe(true);
}

/** @returns a function that sends a request to the server, and returns the status and the body */
async function serve(server: Server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  return async (method: string, path: string, body?: unknown): Promise<[number, unknown]> => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, {
      method,
      body: body === undefined ? null : JSON.stringify(body),
    });
    return [response.status, await response.json()];
  };
}

it.each(["shop.ts", "jobs.ts", "settings.ts"])("%s is short, and stands alone", (name) => {
  const source = readFileSync(new URL(name, import.meta.url), "utf8");
  expect(source.split("\n").length).toBeLessThan(150);
  const imports = [...source.matchAll(/ from "(?!node:)(.+)";/g)].map(([, module]) => module);
  expect(imports).toEqual(["kvorum", "zod"]);
});

it("the shop keeps addresses unique, never oversells, and books each order once", async () => {
  const kv = cluster.client();
  const call = await serve(await openShop(kv));
  const email = "ada@example.com";
  expect(await call("PUT", "/customers/ada", { email })).toEqual([200, { email }]);
  expect(await call("PUT", "/customers/eve", { email })).toEqual([409, { error: "this email is taken" }]);
  expect(await call("GET", `/emails/${email}`)).toEqual([200, { customer: "ada" }]);

  const order = async (id: string, more = {}) =>
    (await call("PUT", `/orders/${id}`, { customer: "ada", product: "lamp", quantity: 2, ...more }))[0];
  expect([await order("a"), await order("a")]).toEqual([201, 200]);
  expect((await Promise.all([order("b"), order("c"), order("d")])).sort()).toEqual([201, 409, 409]);
  expect([await order("e", { quantity: -1 }), await order("e", { customer: "eve" })]).toEqual([400, 404]);
  expect((await call("GET", "/customers/%"))[0]).toBe(400);
  expect(await call("GET", "/customers/ada")).toEqual([
    200,
    { orders: 2, latest: [expect.stringMatching(/^[bcd]$/), "a"] },
  ]);

  const stop = new AbortController();
  const booking = bookSales(kv, stop.signal);
  await eventually(async () =>
    expect(await kv.queue("sales").counts()).toEqual({ waiting: 0, delayed: 0, active: 0, failed: 0 }),
  );
  stop.abort();
  await booking;
  const [, days] = await call("GET", "/sales/lamp");
  expect((days as { sold: number }[]).reduce((sum, { sold }) => sum + sold, 0)).toBe(4);
});

it("the job queue retries, sets a job aside, and finishes the running job when it stops", async () => {
  const kv = cluster.client();
  const lines: string[] = [];
  const log = (line: string): void => void lines.push(line);
  const addresses = ["ada@example.com", "busy@example.com", "nobody@example.com"];
  await welcome(kv, addresses);
  await welcome(kv, addresses);
  const stop = new AbortController();
  const send: Send = (job) => {
    if (job.value.to === "last@example.com") stop.abort();
    return pretendToSend(job);
  };
  const workers = [1, 2].map(() => deliver(cluster.client(), send, log, stop.signal));
  await eventually(async () => {
    expect(await kv.queue("mails").counts()).toEqual({ waiting: 0, delayed: 3, active: 0, failed: 1 });
  });
  await welcome(kv, ["last@example.com"]);
  await eventually(() => expect(stop.signal.aborted).toBe(true));
  await Promise.all(workers);
  expect(lines.splice(0).sort()).toEqual([
    "attempt 1 of 3 at welcome-busy@example.com: Error: 451 try again later",
    ...[1, 2, 3].map((n) => `attempt ${n} of 3 at welcome-nobody@example.com: Error: 550 no such mailbox`),
    ...["ada", "busy", "last"].map((name) => `sent welcome-${name}@example.com`),
  ]);
  expect((await kv.get("mails-sent"))?.value).toBe("3");
  await report(kv, log);
  expect(lines).toEqual([
    "0 waiting, 4 delayed, 0 active, 1 failed",
    "failed: welcome-nobody@example.com: Error: 550 no such mailbox",
  ]);
});

it("the settings service follows changes, and serves the last ones during an outage", async () => {
  const kv = cluster.client();
  const lines: string[] = [];
  const call = await serve(await openSettings(cluster.client(), (line) => lines.push(line)));
  const shows = (status: string, settings: object) =>
    eventually(async () => expect(await call("GET", "/settings")).toEqual([200, { status, settings }]));
  await kv.put("settings/broken", { not: "a setting" });
  expect((await call("PUT", "/settings/theme", ["dark"]))[0]).toBe(400);
  await call("PUT", "/settings/theme", "dark");
  await shows("connected", { theme: "dark" });

  for (const node of cluster.nodes) await node.kill();
  await shows("reconnecting", { theme: "dark" });
  expect(await call("GET", "/health")).toEqual([200, { status: "reconnecting" }]);
  for (const node of cluster.nodes) await node.start();
  expect(await call("DELETE", "/settings/theme")).toMatchObject([200, { deleted: true }]);
  await shows("connected", {});
  expect(lines).toEqual(expect.arrayContaining(['"broken" is invalid', "status: reconnecting"]));
});
