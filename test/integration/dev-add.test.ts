// @module-tag slow
import { expect, it } from "vitest";
import { nodesOf, shardsOf } from "../support/client/admin.ts";
import { kvorum } from "../support/launcher/command.ts";
import { Dev, devPorts } from "../support/launcher/dev.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();

it("dev add joins nodes to a running cluster, and the next run starts those that were not removed", async () => {
  const folder = scope.folder();
  const ports = await devPorts(3);
  const start = async (flags: string[]) => {
    const dev = new Dev({ folder, ports, flags });
    scope.defer(() => dev.close());
    await dev.untilReady();
    return dev;
  };
  const first = await start(["--nodes", "1", "--replicas", "1", "--shards", "1"]);
  const [n1, n2, n3] = first.clients;
  const add = (...flags: string[]) => kvorum(["dev", "add", "--data", first.data, ...flags], folder);
  const failure = (code: number, text: string) => ({ code, err: expect.stringContaining(text) });
  // Otherwise placement would need all three nodes.
  await kvorum(["config", "set", "placement_replicas=1", "--url", n1!.url], folder);

  expect(await add("--fresh")).toMatchObject(failure(2, "--fresh does not apply"));
  expect(await add()).toMatchObject({ code: 0, out: `added n2 at ${n2!.url}\n` });
  expect(await add()).toMatchObject({ code: 0, out: `added n3 at ${n3!.url}\n` });
  expect(await add()).toMatchObject(failure(1, `n4 needs port ${ports.nats}`));
  expect((await nodesOf(n3!)).map(({ name }) => name)).toEqual(["n1", "n2", "n3"]);

  for (const action of ["decommission", "rm"])
    expect(await kvorum(["nodes", action, "n2", "--url", n1!.url], folder)).toMatchObject({ code: 0 });
  await until("n2 has left", () => first.lines.some((line) => line.startsWith("n2 is not a member")));
  first.process.signal("SIGTERM");
  await first.process.exited;
  expect(await add()).toMatchObject(failure(1, "no dev cluster is running"));

  expect((await start([])).lines).toContain(`ready  ${n1!.url} ${n3!.url}`);
});

it("a cluster of one node gets three replicas with its third, and only once", async () => {
  const folder = scope.folder();
  const ports = await devPorts(3);
  const run = async (flags: string[], work: (dev: Dev) => Promise<void>): Promise<void> => {
    const dev = new Dev({ folder, ports, flags });
    scope.defer(() => dev.close());
    await dev.untilReady();
    await work(dev);
    dev.process.signal("SIGTERM");
    await dev.process.exited;
  };
  const config = async (...args: string[]): Promise<string> =>
    (await kvorum(["config", ...args, "--url", `127.0.0.1:${ports.http}`], folder)).out;
  await run(["--nodes", "1"], async ({ data, clients: [n1] }) => {
    for (const _ of ["n2", "n3"]) await kvorum(["dev", "add", "--data", data], folder);
    await until("every shard has three replicas", async () =>
      (await shardsOf(n1!)).every(({ replicas }) => replicas.length === 3),
    );
    await config("set", "replicas=1");
  });
  await run([], async () => expect(await config("get", "replicas")).toBe("1\n"));
});
