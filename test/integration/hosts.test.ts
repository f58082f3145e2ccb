/** `kvorum host`: one replica per host, restarts, start-up errors, `doctor`, and the end of a host. */
// @module-tag slow
import { join } from "node:path";
import { expect, it } from "vitest";
import type { ApiType } from "#proto";
import { startNatsServer } from "#transport";
import { freePorts } from "#transport/testing/ports";
import { kvorum } from "../support/launcher/command.ts";
import { ManagedProcess, processesNaming } from "../support/launcher/processes.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = testScope();

it("kvorum host: one replica per host (R60), restart after a crash, clear errors, and no process left (R35)", async () => {
  const folder = scope.folder();
  const port = await freePorts(7);
  const nats = await startNatsServer({ port: port + 6, storeDir: folder });
  scope.defer(() => nats.stop());
  const flagsOf = (name: string, nodes: number, offset: number): string[] => [
    ...["host", "--name", name, "--nodes", `${nodes}`, "--cluster", "cores", "--nats", nats.url],
    ...["--data", join(folder, `host-${name}`), "--http", `127.0.0.1:${port + offset}`],
  ];
  const start = (name: string, nodes: number, offset: number, ...more: string[]): ManagedProcess => {
    const command = [process.execPath, kvorumMain, ...flagsOf(name, nodes, offset), ...more];
    const host = new ManagedProcess({ command, logPath: join(folder, `${name}.log`) });
    scope.defer(() => host.stop());
    return host;
  };
  const get = async <T>(path: string): Promise<T | undefined> => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`).catch(() => undefined);
    return response?.ok === true ? ((await response.json()) as T) : undefined;
  };
  const list = async <T>(what: string): Promise<T[]> =>
    (await get<{ items: T[] }>(`/v1/admin/${what}`))?.items ?? [];
  const pidOf = async (node: string): Promise<number | undefined> =>
    (await list<ApiType<"Node">>("nodes")).find(({ name }) => name === node)?.pid ?? undefined;
  const hostsOf = (nodes: readonly string[]): string =>
    nodes
      .map((node) => node.charAt(0))
      .sort()
      .join("");

  // The first host alone has enough nodes for three replicas.
  const a = start("a", 3, 0, "--bootstrap", "--shards", "6");
  await a.untilLogged(/all nodes have started/);
  const [b, c] = [start("b", 1, 3), start("c", 1, 4)];
  await until("the shards and placement have three replicas", async () => {
    const cluster = await get<ApiType<"Cluster">>("/v1/admin/cluster");
    return cluster?.shards.healthy === 6 && cluster.placement.members.length === 3;
  });
  const shards = await list<ApiType<"Shard">>("shards");
  expect(shards.map(({ replicas }) => hostsOf(replicas.map(({ node }) => node)))).toEqual(
    Array(6).fill("abc"),
  );
  expect(hostsOf((await get<ApiType<"Cluster">>("/v1/admin/cluster"))?.placement.members ?? [])).toBe("abc");

  const crashed = await until("a-2 reports its process", () => pidOf("a-2"));
  process.kill(crashed, "SIGKILL");
  const [taken, second] = await Promise.all([
    kvorum(flagsOf("d", 2, 4), folder),
    kvorum([...flagsOf("d", 1, 5), "--bootstrap"], folder),
  ]);
  expect(taken).toMatchObject({
    code: 1,
    err: expect.stringContaining(`d-1 needs 127.0.0.1:${port + 4}, which is in use`),
  });
  expect(second).toMatchObject({
    code: 1,
    err: expect.stringMatching(/already exists[\s\S]*d-1 could not start/),
  });
  await until("a-2 runs again", async () => ((await pidOf("a-2")) ?? crashed) !== crashed);

  await a.stop();
  expect(a.exit).toEqual({ code: 0, signal: null });
  expect(processesNaming(join(folder, "host-a"))).toEqual([]);
  // The node that stopped last may still count as up.
  const run = (command: string) =>
    kvorum([command, "--url", `http://127.0.0.1:${port + 3}`, "--timeout", "30s"], folder);
  await until("a report is late", async () => (await run("status")).out.startsWith("unreachable"));
  const [status, doctor] = await Promise.all([run("status"), run("doctor")]);
  expect(status.out).toMatch(/^unreachable +a-\d, a-\d, a-\d on host a /);
  expect(doctor.out).toMatch(/^warning +unreachable: a-\d, a-\d, a-\d on host a /);
  expect(doctor.out).toContain(`versions: Node ${process.versions.node}, used by 127.0.0.1:${port + 3}`);
  expect(doctor.out).toMatch(/versions: nats-server 2\.\d+.*\n/);
  expect(doctor.out).toMatch(/^warning +archive: none/m);
  await Promise.all([b.kill(), c.kill()]);
  await until(
    "the nodes of killed supervisors stop",
    () => processesNaming(join(folder, "host-")).length === 0,
  );
});
