// @module-tag slow
/** `kvorum backup` while a keyspace is deleted. A proxy places the deletion before a chosen request. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { beforeAll, expect, it, onTestFinished } from "vitest";
import { Kvorum } from "#client";
import { startSingleNode } from "../releases/single-node.ts";
import { type CommandResult, runCommand } from "../support/launcher/command.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";

const scope = fileScope();
const keys = ["a", "b", "c", "d", "e", "f", "g", "h"];
const firstPart = /doomed\/backup/;
const laterPart = /doomed\/backup.*part=/;
let url: string;
let kv: Kvorum;

beforeAll(async () => {
  ({ url } = (await startSingleNode(scope, { folder: scope.folder() })).client);
  kv = new Kvorum({ url, timeout: "1m" });
});

function kvorum(folder: string, target: string, ...args: readonly string[]): Promise<CommandResult> {
  return runCommand(process.execPath, [kvorumMain, ...args, "--url", target], { folder });
}

async function names(): Promise<readonly unknown[]> {
  return (await kv.admin.listKeyspaces()).map(({ name }) => name);
}

/** Replaces the keyspaces: `doomed` comes between `default` and `later`. */
async function fill(): Promise<void> {
  await removeKeyspaces();
  for (const name of ["doomed", "later"]) {
    await kv.admin.createKeyspace({ name, shards: 2 });
    await Promise.all(keys.map((key) => kv.keyspace(name).put(key, key)));
  }
}

async function removeKeyspaces(): Promise<void> {
  for (const name of await names()) if (name !== "default") await kv.admin.removeKeyspace(String(name));
}

/** @returns the URL of a proxy that runs `act` before it forwards the first request that matches */
async function startProxy(pattern: RegExp, act: () => Promise<unknown>): Promise<string> {
  let acting: Promise<unknown> | undefined;
  let lastResponse: Promise<unknown> = Promise.resolve();
  const server = createServer(async (incoming, response) => {
    const { url: path = "", method, headers } = incoming;
    // The backup requests a part as soon as it has the header of the previous one.
    if (pattern.test(path)) acting ??= lastResponse.then(act);
    lastResponse = once(response, "close");
    await acting;
    const forwarded = request(`${url}${path}`, { method, headers }, (reply) =>
      reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
    );
    incoming.pipe(forwarded);
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it.each([
  ["is deleted before its turn", firstPart, ["backup", "--inconsistent"]],
  ["is deleted between its parts", laterPart, ["-"]],
  ["is created again between its parts", laterPart, ["backup", "--inconsistent"]],
  ["is deleted before the snapshot", /snapshots/, ["backup"]],
  ["is created again after the snapshot", firstPart, ["-"]],
])("R81: if a keyspace %s, a backup has the others and says so", async (event, pattern, args) => {
  await fill();
  const proxy = await startProxy(pattern, async () => {
    await kv.admin.removeKeyspace("doomed");
    await expect.poll(async () => (await fetch(`${url}/v1/ks/doomed/scan`)).status).toBe(404);
    if (event.includes("again")) await kv.admin.createKeyspace({ name: "doomed", shards: 2 });
  });
  const folder = scope.folder();
  const warned = { code: 0, err: expect.stringContaining("the backup omits keyspace doomed") };
  const saved = await kvorum(folder, proxy, "backup", ...args, "--json");
  expect(saved).toMatchObject(warned);
  expect(JSON.parse(saved.out.trim().split("\n").at(-1) ?? "")).toMatchObject({ omitted: ["doomed"] });
  if (args[0] === "-") writeFileSync(join(folder, "backup"), saved.out);

  await removeKeyspaces();
  expect(await kvorum(folder, url, "restore", "backup")).toMatchObject(warned);
  expect(await names()).toEqual(["default", "later"]);
  expect(await kv.keyspace("later").scan({}).toArray()).toHaveLength(keys.length);
  if (args[0] !== "-" || pattern !== laterPart) return;
  const streamed = await kvorum(folder, url, "restore", "backup", "--stream", "--merge");
  expect(streamed).toMatchObject({ code: 1, err: expect.stringContaining("only a part of doomed") });
});
