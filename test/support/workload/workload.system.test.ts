import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { expect, it, onTestFinished } from "vitest";
import { HttpClient } from "../client/http.ts";
import { until } from "../wait.ts";
import { Workload } from "./workload.ts";

/** Starts a store that acknowledges every write, but applies only the first `appliedMax` of each key. */
async function startStore(appliedMax: number): Promise<{ client: HttpClient; stop: () => void }> {
  const rows = new Map<string, { revision: number; value: string; writes: number }>();
  let revision = 0;
  const server = createServer(async (request, response) => {
    const value = await text(request);
    const [key = ""] = (request.url ?? "").split("?");
    const row = rows.get(key);
    if (request.method === "PUT") {
      revision += 1;
      const writes = (row?.writes ?? 0) + 1;
      if (writes <= appliedMax) rows.set(key, { revision, value, writes });
      response.end(JSON.stringify({ revision }));
    } else if (row === undefined) response.writeHead(404, { "Kvorum-Code": "not_found" }).end();
    else response.writeHead(200, { ETag: `"${row.revision}"` }).end(row.value);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const stop = (): void => server.close().closeAllConnections();
  onTestFinished(stop);
  return { client: new HttpClient("n1", (server.address() as AddressInfo).port), stop };
}

async function run(servers: readonly HttpClient[]): Promise<Workload> {
  const load = new Workload({ pattern: "readAfterWrite", servers: () => servers, clients: 4, pauseMs: 0 });
  load.start();
  await until("some client has finished a key", () => load.recorder.acknowledged >= 60);
  await load.stop();
  return load;
}

it("the audit finds nothing in a store that applies every write", async () => {
  const load = await run([(await startStore(10)).client]);
  const lines: string[] = [];
  expect(await load.audit((line) => lines.push(line))).toMatchObject({ failed: 0, lost: 0, staleReads: 0 });
  expect(lines).toEqual([expect.stringMatching(/^\d+ writes acknowledged, 0 lost/)]);
});

it("the audit finds dropped writes, during the run and in the final reads", async () => {
  const load = await run([(await startStore(9)).client]);
  const lines: string[] = [];
  const { lost, staleReads } = await load.audit((line) => lines.push(line));
  expect(lost).toBeGreaterThan(0);
  expect(staleReads).toBe(lost);
  expect(lines.filter((line) => line.includes("not linearizable"))).toHaveLength(lost);
});

it("clients leave a server that is down, and the audit fails if it cannot read through it", async () => {
  const [up, down] = [await startStore(10), await startStore(10)];
  down.stop();
  const load = await run([up.client, down.client]);
  expect(load.results.filter(({ code }) => code === "none")).toHaveLength(4);
  await expect(load.audit(() => {})).rejects.toThrow(/final read/);
});
