// @module-tag slow
/** `kvorum lock`, with real commands and signals. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { beforeAll, expect, it } from "vitest";
import { Kvorum } from "#client";
import { Cluster } from "../support/launcher/cluster.ts";
import { kvorum, runCommand } from "../support/launcher/command.ts";
import { isAlive, ManagedProcess } from "../support/launcher/processes.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();
let folder: string;
let cluster: Cluster;
let url: string;
let kv: Kvorum;

beforeAll(async () => {
  folder = scope.folder();
  const defer = (end: () => Promise<void>): void => scope.defer(end);
  cluster = await Cluster.startHealthy({ folder, nodes: 1, replicas: 1, shards: 1, defer });
  url = cluster.member("n1").client.url;
  kv = new Kvorum({ urls: [url], timeout: "1m" });
});

const lock = (...args: string[]) => kvorum(["lock", "--url", url, ...args], folder);
const read = (file: string): string => readFileSync(join(folder, file), "utf8");
const untilExists = (file: string) => until(`${file} exists`, () => existsSync(join(folder, file)));
const create = (file: string): void => writeFileSync(join(folder, file), "");
/** A shell command that waits for `create`. */
const awaiting = (file: string): string => `until [ -e ${file} ]; do sleep 0.05; done`;

/** Starts a script under the lock, in the test's folder. */
function start(
  name: string,
  script: string,
  flags: readonly string[] = [],
  { log = name, environment = {} } = {},
): ManagedProcess {
  const command = [process.execPath, kvorumMain, "lock", name, "--url", url, ...flags];
  const started = new ManagedProcess({
    command: [...command, "--", "sh", "-c", `cd "$0"; ${script}`, folder],
    logPath: join(folder, `${log}.log`),
    environment,
  });
  scope.defer(() => started.kill());
  return started;
}

/** An environment in which `kvorum` and its starter run `code` first. */
function preloading(name: string, code: string) {
  writeFileSync(join(folder, `${name}.cjs`), code);
  return { NODE_OPTIONS: `--require ${JSON.stringify(join(folder, `${name}.cjs`))}` };
}

/** Code that signals `kvorum` right after it has spawned the process whose arguments hold the script. */
const signalAfterSpawn = (signal: string): string => `
  const { prototype } = require("node:child_process").ChildProcess;
  const { spawn } = prototype;
  prototype.spawn = function (options) {
    const result = spawn.call(this, options);
    if (process.argv[2] === "lock" && options.args.includes(${JSON.stringify(folder)}))
      process.kill(process.pid, "${signal}");
    return result;
  };`;

/** Starts a script that has a child. @returns the holder, and the pid of that child */
async function startWithChild(
  name: string,
  flags: readonly string[] = [],
  { prelude = "", environment = {} } = {},
) {
  const holder = start(name, `${prelude} sleep 600 & echo $! > ${name}; wait`, flags, { environment });
  const child = await until("the child has started", () => Number(read(name)) || false);
  return { holder, child };
}

it("contenders run one at a time, with increasing revisions", async () => {
  const script = "echo $KVORUM_LOCK_REVISION >> turns; sleep 0.2; echo $KVORUM_LOCK_KEY >> turns";
  const results = await Promise.all([1, 2, 3].map(() => lock("a/b", "--", "sh", "-c", script)));
  expect(results).toEqual(Array(3).fill({ code: 0, out: "", err: "" }));
  expect(read("turns")).toMatch(/^(\d+\na\/b\n){3}$/);
  const revisions = read("turns").match(/\d+/g) ?? [];
  expect(revisions).toEqual([...new Set(revisions)].sort());
});

it("passes the standard streams and the arguments unchanged", async () => {
  const args = ["lock", "streams", "--url", url, "--", "sh", "-c", 'cat; echo "$0" >&2', "--ttl $HOME"];
  expect(await kvorum(args, folder, "in")).toEqual({ code: 0, out: "in", err: "--ttl $HOME\n" });
});

it("passes the environment unchanged, except for the lock's variables", async () => {
  const environment = { "INPUT_A-B": "1", "a.b": "2" };
  const variables = async (program: string, args: readonly string[]) =>
    (await runCommand(program, args, { folder, environment })).out.split("\n").sort();
  const locked = await variables(process.execPath, [kvorumMain, "lock", "env", "--url", url, "--", "env"]);
  expect(locked.filter((line) => !line.startsWith("KVORUM_LOCK_"))).toEqual(await variables("env", []));
});

it.each([
  { command: ["sh", "-c", "exit 42"], code: 42, err: "" },
  { command: ["sh", "-c", "kill -9 $$"], code: 137, err: "" },
  { command: ["no-such-program"], code: 127, err: "kvorum: cannot start no-such-program: not found\n" },
  { command: ["/dev/null"], code: 126, err: "kvorum: cannot start /dev/null: permission denied\n" },
  { command: ["/dev/null/x"], code: 126, err: "kvorum: cannot start /dev/null/x: ENOTDIR\n" },
])("$command exits with $code, and releases the lock", async ({ command, code, err }) => {
  expect(await lock("codes", "--ttl", "1h", "--", ...command)).toEqual({ code, out: "", err });
  expect(await kv.get("codes")).toBeNull();
});

it("does not run the command while a client holds the lock beyond the limit", async () => {
  await using _ = await kv.lock("taken", { ttl: "1m" });
  const limits = ["--max-wait=0", "--max-wait=300ms", "--timeout=3s"];
  const results = await Promise.all(limits.map((limit) => lock("taken", limit, "--", "echo", "ran")));
  expect(results).toEqual(Array(3).fill({ code: 4, out: "", err: expect.stringContaining("has been held") }));
});

it("forwards signals, and holds the lock until the command has exited", async () => {
  const signals = ["INT", "TERM", "HUP", "QUIT"] as const;
  const traps = signals.map((name) => `trap 'touch got-${name}' ${name};`).join(" ");
  const holder = start("signals", `ulimit -c 0; ${traps} touch trapping; ${awaiting("finish")}; exit 9`);
  await untilExists("trapping");
  holder.signal("SIGTSTP");
  await holder.untilLogged(/cannot be suspended/);
  for (const name of signals) {
    holder.signal(`SIG${name}`);
    await untilExists(`got-${name}`);
  }
  expect((await kv.get("signals"))?.value).toBe(`${hostname()}:${holder.pid}`);
  create("finish");
  expect([(await holder.exited).code, await kv.get("signals")]).toEqual([9, null]);
});

it("forwards a signal that arrives while the command starts", async () => {
  const environment = preloading("early", signalAfterSpawn("SIGTERM"));
  const holder = start("early", "exec sleep 600", [], { environment });
  expect([(await holder.exited).code, await kv.get("early")]).toEqual([143, null]);
});

it("exits with the command's code if a service manager signals all processes", async () => {
  const holder = start("unit", `trap 'exit 3' TERM; echo $PPID > unit; ${awaiting("never")}`);
  process.kill(await until("the command has started", () => Number(read("unit")) || false), "SIGTERM");
  holder.signal("SIGTERM");
  expect((await holder.exited).code).toBe(3);
});

it("releases the lock if the starter is killed before the command runs", async () => {
  const environment = preloading(
    "unstarted",
    'if (process.argv[2] === "sh") process.kill(process.pid, "SIGKILL")',
  );
  const holder = start("unstarted", "sleep 600", ["--ttl", "1h"], { environment });
  expect([(await holder.exited).code, await kv.get("unstarted")]).toEqual([137, null]);
});

it("holds the lock for a command whose starter is killed", async () => {
  const script = `trap 'echo $PPID > starter' HUP; touch running; ${awaiting("may-exit")}`;
  const holder = start("abandoned", script);
  await untilExists("running");
  // A forwarded signal shows that `kvorum` knows the session.
  holder.signal("SIGHUP");
  process.kill(await until("the signal has arrived", () => Number(read("starter")) || false), "SIGKILL");
  await holder.untilLogged(/waiting for the other processes/);
  expect(await kv.get("abandoned")).not.toBeNull();
  create("may-exit");
  expect([(await holder.exited).code, await kv.get("abandoned")]).toEqual([137, null]);
});

it("holds the lock for a child that outlives the command", async () => {
  const holder = start("orphan", `${awaiting("orphan-may-exit")} & exit 7`);
  await holder.untilLogged(/sh has exited; waiting for the other processes/);
  expect(await kv.get("orphan")).not.toBeNull();
  create("orphan-may-exit");
  expect([(await holder.exited).code, await kv.get("orphan")]).toEqual([7, null]);
});

it.each([
  { name: "obeys", prelude: "trap 'exit 0' TERM;", killAfter: "1h", log: /ending the command\n$/ },
  { name: "ignores", prelude: "trap '' TERM;", killAfter: "100ms", log: /killing it\n/ },
])(
  "a lost lock ends a command that $name SIGTERM, and its child",
  async ({ name, prelude, killAfter, log }) => {
    const { holder, child } = await startWithChild(name, ["--ttl", "6s", "--kill-after", killAfter], {
      prelude,
    });
    await kv.put(name, "the next holder");
    expect([(await holder.exited).code, isAlive(child)]).toEqual([6, false]);
    expect(read(`${name}.log`)).toMatch(log);
    expect((await kv.get(name))?.value).toBe("the next holder");
  },
);

it("after kill -9 the command's child ends, and the lock is left to its TTL", async () => {
  const { holder, child } = await startWithChild("killed", ["--ttl", "1h"]);
  await holder.kill();
  await until("the child has ended", () => !isAlive(child));
  expect((await kv.get("killed"))?.expires).toBeInstanceOf(Date);
});

/** Starts work that ignores SIGTERM in a process group of its own. @returns the holder, and its pid */
async function startWork(name: string, wrapper: string, flags: readonly string[]) {
  const holder = start(
    name,
    `${wrapper} sh -c 'trap "" TERM; echo $$ > ${name}; exec sleep 600'; echo done`,
    flags,
  );
  return { holder, work: await until("the work has started", () => Number(read(name)) || false) };
}

it.runIf(process.platform === "linux").each(["timeout 600", "nohup timeout 600"])(
  "work under %s ends with a lost lock, and after kill -9",
  async (wrapper) => {
    const name = wrapper.replaceAll(" ", "-");
    const lost = await startWork(name, wrapper, ["--ttl", "6s", "--kill-after", "100ms"]);
    await kv.delete(name);
    expect([(await lost.holder.exited).code, isAlive(lost.work)]).toEqual([6, false]);
    const killed = await startWork(`${name}-killed`, wrapper, ["--ttl", "1h"]);
    await killed.holder.kill();
    await until("the work has ended", () => !isAlive(killed.work));
  },
);

it("the key outlasts --ttl by --kill-after, so that the work ends before the lock is free", async () => {
  const startedMs = Date.now();
  const { holder } = await startWithChild("grace", ["--ttl", "30m", "--kill-after", "1h"]);
  expect(Number((await kv.get("grace"))?.expires)).toBeGreaterThan(startedMs + 89 * 60_000);
  await holder.kill();
});

it("a command that has filled the pipe of standard error is killed all the same", async () => {
  const script = `trap '' TERM; echo $$ > filled; exec yes >&2`;
  const locked = [
    kvorumMain,
    "lock",
    "filled",
    "--url",
    url,
    "--ttl=6s",
    "--kill-after=100ms",
    "--",
    "sh",
    "-c",
    script,
  ];
  const unread = `cd "$0"; "$@" 2>&1 | { ${awaiting("may-read")}; cat > /dev/null; }`;
  const pipeline = runCommand("sh", ["-c", unread, folder, process.execPath, ...locked], { folder });
  const work = await until("the work has started", () => Number(read("filled")) || false);
  await kv.delete("filled");
  await until("the work has ended", () => !isAlive(work)).finally(() => create("may-read"));
  await pipeline;
});

it("the command ends even if kvorum is killed right after it has spawned a process", async () => {
  const environment = preloading("paused", signalAfterSpawn("SIGSTOP"));
  const { holder, child } = await startWithChild("paused", ["--ttl", "1h"], { environment });
  await holder.kill();
  await until("the child has ended", () => !isAlive(child));
  expect(await kv.get("paused")).not.toBeNull();
});

it("an outage ends a holder whose TTL it outlasts, but neither another holder nor a waiter", async () => {
  const node = cluster.member("n1");
  const patient = ["--timeout", "3s", "--max-wait", "1h"];
  const long = start("long", `touch holding; ${awaiting("recovered")}`, ["--ttl", "1h"]);
  await untilExists("holding");
  const watches = () => node.metric("kvorum_router_watches_total");
  const before = await watches();
  const waiter = start("long", "exit 8", patient, { log: "waiter" });
  await until("the waiter watches the lock", async () => (await watches()) > before);
  const { holder: short, child } = await startWithChild("short", ["--ttl", "6s", ...patient]);
  await node.kill();
  expect([(await short.exited).code, isAlive(child)]).toEqual([6, false]);
  expect(read("short.log")).toMatch(/no longer held: .*ECONNREFUSED × \d+/);
  expect(await lock("late", "--", "echo", "ran")).toMatchObject({ code: 5, out: "" });
  node.start();
  await node.untilReady();
  create("recovered");
  expect([(await long.exited).code, (await waiter.exited).code]).toEqual([0, 8]);
});
