// @module-tag slow
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, openSync, readSync, writeSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { expect, it } from "vitest";
import type { ApiType } from "#proto";
import { startNatsServer } from "#transport";
import { freePorts } from "#transport/testing/ports";
import { HttpClient } from "../support/client/http.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = testScope();

/** The two ends of a log. Both are non-blocking until a process inherits them. */
interface Log {
  readonly reader: number;
  readonly writer: number;
}

function pipe(path: string): Log {
  execFileSync("mkfifo", [path]);
  const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const writer = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
  scope.defer(() => {
    for (const end of [reader, writer]) closeSync(end);
  });
  return { reader, writer };
}

async function socket(path: string): Promise<Log> {
  const server = createServer({ pauseOnConnect: true }).listen(path);
  const writer = connect(path);
  const [reader] = (await once(server, "connection")) as [Socket];
  scope.defer(() => {
    for (const end of [reader, writer]) end.destroy();
    server.close();
  });
  const fdOf = (end: Socket): number => (end as unknown as { _handle: { fd: number } })._handle.fd;
  return { reader: fdOf(reader), writer: fdOf(writer) };
}

function untilBlocked(step: () => void): void {
  expect(() => {
    for (;;) step();
  }).toThrow(/EAGAIN/);
}

it.each([
  ["pipe", "SIGTERM", pipe],
  ["socket", "SIGKILL", socket],
] as const)("R41: with its log %s full, a host restarts a node after %s", async (_, signal, open) => {
  const folder = scope.folder();
  const port = await freePorts(3);
  const nats = await startNatsServer({ port: port + 2, storeDir: folder });
  scope.defer(() => nats.stop());
  const log = await open(join(folder, "log"));
  untilBlocked(() => writeSync(log.writer, "\n"));
  const flags = [
    ...["host", "--name", "a", "--nodes", "2", "--cluster", "logs", "--nats", nats.url],
    ...["--data", join(folder, "a"), "--http", `127.0.0.1:${port}`],
    ...["--bootstrap", "--shards", "1", "--replicas", "1"],
  ];
  const host = spawn(process.execPath, [kvorumMain, ...flags], { stdio: ["ignore", log.writer, log.writer] });
  const exited = once(host, "exit");
  scope.defer(() => void host.kill("SIGKILL"));
  const first = new HttpClient("a-1", port);
  const pidOfSecond = async (): Promise<number | undefined> => {
    const { items } = await first.json<{ items: ApiType<"Node">[] }>("/v1/admin/nodes");
    return items.find(({ name }) => name === "a-2")?.pid ?? undefined;
  };

  const pid = await until("a-2 reports its process", pidOfSecond);
  process.kill(pid, signal);
  await until("a-2 runs again", async () => ((await pidOfSecond()) ?? pid) !== pid);

  let text = "";
  const chunk = Buffer.alloc(65_536);
  // The restarted node may not have logged anything yet.
  const notices = await until("the host and a-1 count their dropped lines", () => {
    untilBlocked(() => {
      text += chunk.toString("utf8", 0, readSync(log.reader, chunk));
    });
    const lines = text.split("\n").filter((line) => line.includes("log lines were dropped"));
    const hasBoth = ['"host":"a"', '"node":"a-1"'].every((field) => lines.join().includes(field));
    return hasBoth && lines.map((line) => JSON.parse(line));
  });
  const dropped = expect.toSatisfy((count) => count > 0);
  expect(notices).toContainEqual(expect.objectContaining({ level: "warn", host: "a", dropped }));
  host.kill("SIGTERM");
  expect(await exited).toEqual([0, null]);
});
