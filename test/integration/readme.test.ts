// @module-tag slow
/** Runs the shell examples of README.md, and their copies, against the cluster of `npm start`. */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, it } from "vitest";
import { Kvorum } from "#client";
import { runCommand } from "../support/launcher/command.ts";
import { Dev, devPorts } from "../support/launcher/dev.ts";
import { ManagedProcess } from "../support/launcher/processes.ts";
import { kvorumMain, root } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();
const read = (path: string): string => readFileSync(join(root, path), "utf8");
const readme = read("README.md");
const hasCurl = spawnSync("curl", ["--version"]).error === undefined;
let folder: string;
let dev: Dev;
let kv: Kvorum;
let environment: Record<string, string>;

beforeAll(async () => {
  folder = scope.folder();
  dev = new Dev({ folder, ports: await devPorts(2), flags: ["--nodes", "1"] });
  scope.defer(() => {
    dev.close();
    return dev.process.stop();
  });
  await dev.untilReady();
  const { url } = dev.clients[0]!;
  kv = new Kvorum(url);
  environment = { KVORUM_URL: url, PATH: `${folder}:${process.env["PATH"]}` };
  install("kvorum", `exec "${process.execPath}" "${kvorumMain}" "$@"`);
});

function install(name: string, script: string): void {
  writeFileSync(join(folder, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
}

/** Runs a script that must succeed, with the test's addresses in place of the documented ones. */
async function shell(script: string): Promise<{ out: string; err: string }> {
  const here = script.replaceAll(
    /(?:localhost|127\.0\.0\.1):740(\d)\//g,
    (_, node) => `${dev.clients[node - 1]!.url}/`,
  );
  const result = await runCommand("sh", ["-ec", here], { folder, environment });
  expect(result.code, `${here}: ${result.err}`).toBe(0);
  return result;
}

function find(text: string, pattern: RegExp): string {
  const [found] = pattern.exec(text) ?? [];
  if (found === undefined) throw new Error(`no example matches ${pattern}`);
  return found;
}

const storedValue = async (key: string): Promise<unknown> => (await kv.get(key))?.value;

it("the client reads what the curl examples write as text", { skip: !hasCurl }, async () => {
  await until("the banner is printed", () => dev.lines.some((line) => line.startsWith("  write ")));
  await shell(find(dev.lines.join("\n"), /curl -X PUT .*/));
  expect(await storedValue("a")).toBe("hi");
  await kv.delete("a");

  const { out } = await shell(find(readme, /^curl -X PUT .* -d hi .*/m));
  expect(await storedValue("a")).toBe("hi");
  await shell(find(readme, /^text=.*(\ncurl -X PUT .*)+/m).replace(/\d{16}/, JSON.parse(out).revision));
  expect([await storedValue("lock"), await storedValue("a")]).toEqual(["one", "two"]);

  await shell(find(read("docs/guides/tutorial.md"), /^curl -X PUT .*/m));
  expect(await storedValue("shop/status")).toBe("open");
});

it("a wrong delete is undone", async () => {
  await shell(find(readme, /^kvorum put .*/m));
  const [mistake = "", undo = "", get = ""] = find(readme, /^kvorum del .*\n.*\n.*/m).split("\n");
  const action = /delete-\w+/;
  const { err } = await shell(mistake);
  expect(await storedValue("users/eve")).toBeUndefined();
  await shell(undo.replace(action, find(err, action)));
  expect((await shell(get)).out).toBe(get.split(" # ")[1]);
  expect(await storedValue("users/eve")).toEqual({ name: "Eve" });
});

it("the client reads what the example of shards imports as text", async () => {
  await shell(find(readme, /^seq .*/m).replace("30000", "300"));
  expect(await storedValue("users/00300")).toBe("hi");
});

it("a node joins, and a rebalance through the admin API gives it replicas", { skip: !hasCurl }, async () => {
  // A plan splits a shard by its reported keys, which lag behind the import.
  await until("placement knows of the imported keys", async () =>
    (await kv.admin.listShards()).some(({ keys }) => (keys ?? 0) > 100),
  );
  const example = find(readme, /^kvorum dev add .*(\ncurl .*)+/m);
  await shell(example.replaceAll(/^curl /gm, "curl --fail "));
  await until("the new node has a replica", async () =>
    (await kv.admin.listShards()).some(({ replicas }) => replicas.some(({ node }) => node === "n2")),
  );
});

it("a key that is put through one node is read through another", { skip: !hasCurl }, async () => {
  await kv.delete("a");
  const { out } = await shell(find(readme, /^curl -X PUT .* -d hi .*\ncurl localhost:7402.*/m));
  expect(out).toMatch(/^\{"revision":\d{16}\}\s*hi$/);
});

it("a new keyspace inherits the history, except that of kvorum bench", async () => {
  expect(await kv.admin.createKeyspace({ name: "other" })).toMatchObject({ history_ms: 86_400_000 });
  const { err } = await shell("kvorum bench --seconds 1 --clients 1 --value-bytes 1");
  expect(err).toContain("without key history");
  expect((await shell("kvorum audit")).out).toMatch(/createKeyspace .*name=bench-\w+ history_ms=0/);
});

it("the watch example keeps the file, and reloads nothing, when its key is deleted", async () => {
  const copies = [readme, read("docs/guides/operations.md"), (await shell("kvorum watch --help")).out].map(
    (text) => find(text, /kvorum watch app\.conf [^']*'[^']*'/),
  );
  expect(new Set(copies.map((copy) => copy.replaceAll(/ +/g, " "))).size).toBe(1);

  install("systemctl", 'echo "$* <$(cat app.conf)>" >> reloads');
  writeFileSync(join(folder, "reloads"), "");
  const reloads = (): string => readFileSync(join(folder, "reloads"), "utf8");
  await kv.put("app.conf", "one");
  const watch = new ManagedProcess({
    command: ["sh", "-c", `cd "$0" && exec ${copies[0]}`, folder],
    environment,
    logPath: join(folder, "watch.log"),
  });
  scope.defer(() => watch.stop());
  await until("the first value is loaded", () => reloads().includes("one"));
  // The changes are handled in order, so the next reload shows that the delete has been handled.
  install("mv", 'cat app.conf >> replaced; command -p mv "$@"');
  await kv.delete("app.conf");
  await kv.put("app.conf", "two");
  await until("the second value is loaded", () => reloads().includes("two"));
  expect(reloads()).toBe("reload app <one>\nreload app <two>\n");
  expect(readFileSync(join(folder, "replaced"), "utf8")).toBe("one");
});
