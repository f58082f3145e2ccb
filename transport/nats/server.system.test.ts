// @module-tag slow
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { freePorts } from "../testing/ports.ts";
import { findNatsServer, startNatsServer } from "./server.ts";

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

function listens(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => resolve(socket.destroy() !== undefined));
    socket.once("error", () => resolve(false));
  });
}

it("starts, is killed, restarts on the same port, and stops", async () => {
  const storeDir = mkdtempSync(join(tmpdir(), "kvorum-nats-test-"));
  const server = await startNatsServer({ port: await freePorts(1), storeDir });
  const first = server.pid ?? 0;
  expect(isAlive(first)).toBe(true);
  expect(existsSync(join(storeDir, "nats-server.conf"))).toBe(true);
  await server.kill();
  expect(server.pid).toBeUndefined();
  expect(isAlive(first)).toBe(false);
  await server.restart();
  expect(server.pid).not.toBe(first);
  await server.stop();
  expect(await listens(server.port)).toBe(false);
  expect(existsSync(storeDir)).toBe(true);
  rmSync(storeDir, { recursive: true });
});

it("rejects a port that is in use", async () => {
  const server = await startNatsServer({ port: await freePorts(1) });
  await expect(startNatsServer({ port: server.port })).rejects.toThrow("already");
  await server.stop();
});

/** Compiles the module to JavaScript, so that a child process can load it. */
function compiled(): string {
  const directory = mkdtempSync(join(tmpdir(), "kvorum-nats-test-"));
  writeFileSync(join(directory, "package.json"), '{ "type": "module" }');
  const source = fileURLToPath(new URL("server.ts", import.meta.url));
  const compiler = fileURLToPath(new URL("../../node_modules/.bin/tsc", import.meta.url));
  const flags = [
    "--ignoreConfig",
    "--module",
    "nodenext",
    "--target",
    "es2023",
    "--types",
    "node",
    "--noCheck",
  ];
  execFileSync(compiler, [...flags, "--rewriteRelativeImportExtensions", "--outDir", directory, source]);
  return directory;
}

it("R35: exits when its parent process dies, even by kill -9", async () => {
  const script = `
    import("./server.js").then(async ({ startNatsServer }) => {
      const server = await startNatsServer({ port: ${await freePorts(1)}, storeDir: process.cwd() });
      console.log(server.port);
      setInterval(() => {}, 1000);
    });`;
  expect(findNatsServer()).toBeDefined();
  const directory = compiled();
  const parent = spawn(process.execPath, ["-e", script], {
    cwd: directory,
    stdio: ["ignore", "pipe", "inherit"],
  });
  let output = "";
  parent.stdout.on("data", (data) => {
    output += data;
  });
  await expect.poll(() => output, { timeout: 10_000 }).toContain("\n");
  const port = Number(output);
  expect(await listens(port)).toBe(true);
  parent.kill("SIGKILL");
  await expect.poll(() => listens(port), { timeout: 10_000 }).toBe(false);
  rmSync(directory, { recursive: true });
});

it("R35: leaves no server if its parent is killed right after starting the process", async () => {
  // The child inherits the parent's output, which therefore ends only when both have exited.
  const script = `
    const { prototype } = require("node:child_process").ChildProcess;
    const { spawn } = prototype;
    prototype.spawn = function (options) {
      spawn.call(this, { ...options, stdio: ["pipe", "inherit", "ignore"] });
      process.kill(process.pid, "SIGKILL");
    };
    import("./server.js").then(({ startNatsServer }) =>
      startNatsServer({ port: ${await freePorts(1)}, storeDir: process.cwd() }));`;
  const directory = compiled();
  const { signal, error } = spawnSync(process.execPath, ["-e", script], { cwd: directory, timeout: 30_000 });
  expect({ signal, error }).toEqual({ signal: "SIGKILL", error: undefined });
  rmSync(directory, { recursive: true });
});
