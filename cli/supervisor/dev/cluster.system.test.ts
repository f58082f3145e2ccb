// @module-tag slow
import { type ChildProcess, spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { freePorts } from "#transport/testing/ports";
import { type DevDependencies, type DevOptions, runDev } from "./cluster.ts";
import type { ManagedNats } from "./nats.ts";

const stub = fileURLToPath(new URL("../../testing/stub-node.mjs", import.meta.url));
const alive = (pid: number): boolean => {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
};

let directory: string;
let lines: string[];
let signals: EventEmitter;
let natsProcess: ChildProcess;
let stoppedBeforeNats: readonly string[];
let usedDirectories: string[];
let natsConfigurations: string[];
let ports: { http: number; nats: number };

beforeEach(async () => {
  directory = join(mkdtempSync(join(tmpdir(), "kvorum-dev-test-")), "data");
  lines = [];
  usedDirectories = [];
  natsConfigurations = [];
  signals = new EventEmitter();
  stoppedBeforeNats = [];
  // Two consecutive free ports, for two nodes.
  ports = { http: await freePorts(2), nats: await freePorts(1) };
});

afterEach(() => {
  natsProcess?.kill("SIGKILL");
  rmSync(join(directory, ".."), { recursive: true, force: true });
});

/** An idle process that replaces nats-server. */
function startNats({
  storeDir,
  configuration,
}: Parameters<DevDependencies["startNats"]>[0]): Promise<ManagedNats> {
  natsConfigurations.push(configuration);
  const usedDirectory = join(storeDir, "..");
  usedDirectories.push(usedDirectory);
  natsProcess = spawn("sleep", ["1000"]);
  return Promise.resolve({
    url: "nats://127.0.0.1:1",
    async exited() {
      if (this.pid !== undefined) await once(natsProcess, "exit");
    },
    get pid() {
      return natsProcess.exitCode === null && natsProcess.signalCode === null ? natsProcess.pid : undefined;
    },
    restart: () => Promise.resolve(),
    stop() {
      stoppedBeforeNats = readdirSync(usedDirectory).filter((name) =>
        existsSync(join(usedDirectory, name, "stopped")),
      );
      natsProcess.kill();
      return Promise.resolve();
    },
  });
}

interface Given extends Partial<Omit<DevOptions, "spec">> {
  readonly spec?: Partial<DevOptions["spec"]>;
  readonly environment?: NodeJS.ProcessEnv;
  readonly ephemeral?: boolean;
}

function run({ spec, environment, ephemeral, ...given }: Given = {}): Promise<number> {
  const deps: DevDependencies = {
    kvorum: [process.execPath, stub],
    environment: { PATH: process.env["PATH"], ...environment },
    signals,
    startNats,
    print: (line) => lines.push(line),
    exitNow: () => {},
  };
  const defaults = { shards: 2, replicas: undefined, partition: undefined };
  return runDev(
    {
      spec: {
        nodes: 2,
        layout: { partition: "hash", shards: 2 },
        ...defaults,
        httpPort: ports.http,
        natsPort: ports.nats,
        ...spec,
      },
      ...(ephemeral === true ? {} : { dataDir: directory }),
      fresh: false,
      restart: true,
      command: [],
      historyFlags: [],
      nodeFlags: [],
      firstNodeFlags: [],
      ...given,
    },
    deps,
  );
}

const printed = (pattern: RegExp) =>
  vi.waitFor(() => expect(lines).toContainEqual(expect.stringMatching(pattern)), { timeout: 20_000 });
const pidOf = (name: string): number => Number(readFileSync(join(directory, name, "pid"), "utf8"));
const marker = () => JSON.parse(readFileSync(join(directory, "dev.json"), "utf8"));
const argumentsOf = (name: string): string[] =>
  JSON.parse(readFileSync(join(directory, name, "arguments.json"), "utf8"));

describe("a dev cluster", () => {
  it("prints ready with every URL, and stops its nodes before NATS (R35)", async () => {
    const code = run();
    await printed(new RegExp(`^ready {2}http://127.0.0.1:${ports.http} http://127.0.0.1:${ports.http + 1}$`));
    expect(marker()).toMatchObject({
      nodes: 2,
      shards: 2,
      replicas: 1,
      bootstrapped: true,
      pid: process.pid,
    });
    signals.emit("SIGTERM");
    expect(await code).toBe(0);
    expect(stoppedBeforeNats).toEqual(["n1", "n2"]);
    expect(marker().pid).toBe(0);
    expect(signals.listenerCount("SIGTERM")).toBe(0);
  });

  it("bootstraps its first node only once (R30)", async () => {
    for (const expected of [true, false]) {
      lines = [];
      const code = run();
      await printed(/^ready/);
      expect(argumentsOf("n1").includes("--bootstrap")).toBe(expected);
      expect(argumentsOf("n2")).not.toContain("--bootstrap");
      signals.emit("SIGINT");
      await code;
    }
  });

  it("restarts its first node without --bootstrap, also in the first run (R30)", async () => {
    const code = run();
    await printed(/^ready/);
    const killed = pidOf("n1");
    process.kill(killed, "SIGKILL");
    await vi.waitFor(() => expect([0, killed]).not.toContain(pidOf("n1")), { timeout: 20_000 });
    const given = argumentsOf("n1");
    signals.emit("SIGTERM");
    await code;
    expect(given).not.toContain("--bootstrap");
  });

  it("passes flags to its nodes, and no KVORUM_ variables", async () => {
    const code = run({
      memoryBytes: 2 ** 30,
      nodeFlags: ["--host", "db.example"],
      environment: { KVORUM_HTTP: "x", KVORUM_URL: "y" },
    });
    await printed(/^ready/);
    const environment = JSON.parse(readFileSync(join(directory, "n1", "environment.json"), "utf8"));
    expect(Object.keys(environment).filter((name) => name.startsWith("KVORUM_"))).toEqual(["KVORUM_STOP_FD"]);
    expect(environment["GLIBC_TUNABLES"]).toBe("glibc.malloc.hugetlb=1");
    expect(argumentsOf("n1").slice(-2)).toEqual(["--host", "db.example"]);
    signals.emit("SIGTERM");
    await code;
  });

  it("protects NATS with a new token on each run, which only this user can read", async () => {
    const tokens: string[] = [];
    for (const _ of [1, 2]) {
      lines = [];
      const code = run();
      await printed(/^ready/);
      const given = argumentsOf("n2");
      const file = given[given.indexOf("--nats-token-file") + 1] ?? "";
      expect(statSync(file).mode & 0o777).toBe(0o600);
      const token = readFileSync(file, "utf8");
      expect(natsConfigurations.at(-1)).toBe(`authorization { token: "${token}" }`);
      expect(given.join(" ")).not.toContain(token);
      tokens.push(token);
      chmodSync(file, 0o644);
      signals.emit("SIGTERM");
      await code;
    }
    expect(tokens[0]).toMatch(/^[0-9a-f]{64}$/);
    expect(tokens[1]).not.toBe(tokens[0]);
  });

  it("restarts a killed node, and reports both events", async () => {
    const code = run();
    await printed(/^ready/);
    process.kill(pidOf("n2"), "SIGKILL");
    await printed(/^n2 was killed by SIGKILL$/);
    await printed(/^n2 restarted, process id \d+$/);
    expect(argumentsOf("n2")).toContain(join(directory, "n2"));
    signals.emit("SIGTERM");
    expect(await code).toBe(0);
  });

  it("exits with the node's message if a node fails to start", async () => {
    expect(await run({ environment: { STUB_REFUSED: "n2" } })).toBe(1);
    expect(lines).toEqual(["n2 exited with code 1", "n2: kvorum: this name is taken"]);
    expect(stoppedBeforeNats).toEqual(["n1"]);
  });

  it("does not restart a node with --no-restart", async () => {
    const code = run({ restart: false });
    await printed(/^ready/);
    process.kill(pidOf("n2"), "SIGKILL");
    await printed(/^n2 was killed by SIGKILL$/);
    signals.emit("SIGTERM");
    expect(await code).toBe(0);
    expect(lines.some((line) => line.includes("restarted"))).toBe(false);
  });

  it("leaves no process", async () => {
    const code = run();
    await printed(/^ready/);
    const pids = [pidOf("n1"), pidOf("n2"), natsProcess.pid ?? 0];
    expect(pids.every(alive)).toBe(true);
    signals.emit("SIGTERM");
    await code;
    await vi.waitFor(() => expect(pids.filter(alive)).toEqual([]));
  });

  it("without a directory, uses a temporary one and removes it", async () => {
    const code = run({ ephemeral: true, spec: { nodes: 1 } });
    await printed(/^ready/);
    const [used = ""] = usedDirectories;
    expect(existsSync(used)).toBe(true);
    signals.emit("SIGTERM");
    expect(await code).toBe(0);
    expect(existsSync(used)).toBe(false);
  });

  it("--fresh removes the earlier cluster's data, and nothing else", async () => {
    mkdirSync(join(directory, "n7"), { recursive: true });
    writeFileSync(
      join(directory, "dev.json"),
      JSON.stringify({ format: 1, nodes: 7, shards: 1, replicas: 3, bootstrapped: true, pid: 0 }),
    );
    writeFileSync(join(directory, "notes.txt"), "mine");
    const code = run({ fresh: true });
    await printed(/^ready/);
    expect(existsSync(join(directory, "n7"))).toBe(false);
    expect(existsSync(join(directory, "notes.txt"))).toBe(true);
    expect(argumentsOf("n1")).toContain("--bootstrap");
    signals.emit("SIGTERM");
    await code;
  });
});

describe("a command to run", () => {
  const script = (text: string) => [process.execPath, "-e", text];

  it("gets the URLs, and determines the exit code", async () => {
    const out = join(directory, "..", "url");
    const code = run({
      command: script(`fs.writeFileSync(${JSON.stringify(out)}, process.env.KVORUM_URL); process.exit(7)`),
    });
    expect(await code).toBe(7);
    expect(readFileSync(out, "utf8")).toBe(
      `http://127.0.0.1:${ports.http},http://127.0.0.1:${ports.http + 1}`,
    );
  });

  it("gives exit code 127 if it does not exist", async () => {
    expect(await run({ command: ["no-such-program-here"] })).toBe(127);
  });

  it("is terminated by a signal to the supervisor", async () => {
    const out = join(directory, "..", "pid");
    const code = run({
      command: script(
        `fs.writeFileSync(${JSON.stringify(out)}, String(process.pid)); setInterval(() => {}, 1e6)`,
      ),
    });
    await vi.waitFor(() => expect(readFileSync(out, "utf8")).not.toBe(""), { timeout: 20_000 });
    signals.emit("SIGTERM");
    expect(await code).toBe(0);
    expect(alive(Number(readFileSync(out, "utf8")))).toBe(false);
  });
});

describe("start-up fails for", () => {
  it("a directory that is not empty", async () => {
    mkdirSync(directory);
    writeFileSync(join(directory, "thesis.tex"), "");
    await expect(run()).rejects.toThrow(/is not empty/);
    await expect(run({ fresh: true })).rejects.toThrow(/is not empty/);
    expect(existsSync(join(directory, "thesis.tex"))).toBe(true);
  });

  it("fewer nodes than the data has", async () => {
    mkdirSync(directory);
    writeFileSync(
      join(directory, "dev.json"),
      JSON.stringify({ format: 1, nodes: 3, shards: 1, replicas: 3, partition: "hash", pid: 0 }),
    );
    await expect(run()).rejects.toThrow(/--nodes 2: the existing cluster has 3 nodes/);
  });

  it("a port that is in use", async () => {
    const other = createServer().listen(ports.http + 1, "127.0.0.1");
    await vi.waitFor(() => expect(other.listening).toBe(true));
    await expect(run()).rejects.toThrow(new RegExp(`port ${ports.http + 1} .* in use`));
    other.close();
  });
});
