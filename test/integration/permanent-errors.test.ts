// @module-tag slow
import { mkdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { startNatsServer } from "#transport";
import { freePorts } from "#transport/testing/ports";
import { kvorum } from "../support/launcher/command.ts";
import { testScope } from "../support/launcher/test-scope.ts";

const scope = testScope();

it("servers exit with --permanent-exit-code only after an error that a restart would repeat", async () => {
  const folder = scope.folder();
  const port = await freePorts(1);
  const nats = await startNatsServer({ port, storeDir: folder });
  scope.defer(() => nats.stop());
  const common = ["--name", "n", "--cluster", "c", "--nats", nats.url, "--permanent-exit-code", "78"];
  const run = (line: string, httpPort = 0) =>
    kvorum([...line.split(" "), ...common, "--http", `127.0.0.1:${httpPort}`], folder);
  const failure = (code: number, reason: string) => ({ code, err: expect.stringContaining(reason) });

  writeFileSync(join(folder, "tokens"), "secret raed\n");
  for (const server of ["node --data one", "router", "host --nodes 2 --data two"])
    expect(await run(`${server} --token-file tokens`), server).toMatchObject(failure(78, "the token file"));
  mkdirSync(join(folder, "newer"));
  writeFileSync(join(folder, "newer", "format"), "999\n");
  expect(await run("node --data newer")).toMatchObject(failure(78, "start a newer build"));
  for (const server of ["node --data one", "host --nodes 1 --data three"])
    expect(await run(server, port), server).toMatchObject(failure(1, "in use"));
});

it("a server with tokens rejects NATS that announces a public address and needs no login", async () => {
  const folder = scope.folder();
  const configuration = 'client_advertise: "nats.invalid:4222"';
  const nats = await startNatsServer({ port: await freePorts(1), storeDir: folder, configuration });
  scope.defer(() => nats.stop());
  writeFileSync(join(folder, "tokens"), "secret admin\n");
  const common = ["--name", "n", "--cluster", "c", "--nats", nats.url, "--http", "127.0.0.1:0"];
  for (const server of [["node", "--data", "."], ["router"]]) {
    expect(await kvorum([...server, ...common, "--token-file", "tokens"], folder)).toMatchObject({
      code: 1,
      err: expect.stringContaining("listens on nats.invalid without a login"),
    });
  }
  // The node has created its store in a directory that it did not create itself.
  for (const name of ["rocksdb", "journal"]) expect(statSync(join(folder, name)).mode & 0o077, name).toBe(0);
});
