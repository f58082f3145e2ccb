import { type ChildProcess, spawn } from "node:child_process";
import { accessSync, constants, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, Socket } from "node:net";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";

export interface NatsServerOptions {
  /** TCP port on the loopback interface. */
  readonly port: number;
  /** Directory for the configuration and the log. Defaults to a temporary directory that `stop` removes. */
  readonly storeDir?: string;
  /** The server's `max_pending`: it disconnects a slow consumer beyond this backlog. Defaults to 256 MiB. */
  readonly maxPendingBytes?: number;
  /** Additional configuration, such as TLS and authorization. By default every local process may connect. */
  readonly configuration?: string;
}

/** A nats-server child process that listens on the loopback interface only. */
export interface NatsServer {
  readonly port: number;
  readonly url: string;
  /** The server's process id; undefined while the server is not running. */
  readonly pid: number | undefined;
  /** Resolves once the server is not running. */
  exited(): Promise<void>;
  /** Sends SIGKILL and resolves once the process has exited. */
  kill(): Promise<void>;
  /** SIGSTOP freezes the server and its connections until SIGCONT. */
  signal(signal: "SIGSTOP" | "SIGCONT"): void;
  /** Restarts the server on the same port after `kill`. Resolves once it listens. */
  restart(): Promise<void>;
  /** Stops the server and removes its temporary files. */
  stop(): Promise<void>;
}

/** Searched after the PATH, which often lacks these folders for users other than root. */
const systemFolders = ["/usr/sbin", "/usr/local/bin", "/usr/local/sbin", "/opt/homebrew/bin"];

/** The folder into which the set-up of a checkout unpacks a nats-server for a user without root. */
function checkoutFolder(): string {
  const isSource = import.meta.url.endsWith(".ts");
  return fileURLToPath(new URL(isSource ? "../../.cache/bin" : "../../../.cache/bin", import.meta.url));
}

/** Returns the path of the nats-server executable, or undefined if it is not installed. */
export function findNatsServer(): string | undefined {
  const folders = (process.env["PATH"] ?? "").split(delimiter);
  for (const folder of [...folders, ...systemFolders, checkoutFolder()]) {
    if (folder === "") continue;
    const path = join(folder, "nats-server");
    try {
      accessSync(path, constants.X_OK);
      return path;
    } catch {
      // Try the next folder.
    }
  }
  return undefined;
}

/**
 * Starts a nats-server for development and tests. The server runs in its own process group, so that Ctrl-C in
 * the terminal does not stop it before the nodes (R35). It never outlives this process, however this process
 * exits.
 * @throws Error if nats-server is not installed or fails to start
 */
export async function startNatsServer(options: NatsServerOptions): Promise<NatsServer> {
  const executable = findNatsServer();
  if (executable === undefined) {
    throw new Error("nats-server was not found: install it (Debian: apt-get install nats-server)");
  }
  const { port } = options;
  const directory = options.storeDir ?? mkdtempSync(join(tmpdir(), "kvorum-nats-"));
  const configPath = join(directory, "nats-server.conf");
  // An existing file may be readable by other users, and overwriting it would keep its mode.
  rmSync(configPath, { force: true });
  writeFileSync(configPath, configuration(directory, options), { mode: 0o600 });
  const temporary = options.storeDir === undefined ? directory : undefined;
  const server = new NatsServerProcess(executable, configPath, port, temporary);
  try {
    await server.restart();
  } catch (error) {
    await server.stop();
    throw error;
  }
  return server;
}

function configuration(directory: string, options: NatsServerOptions): string {
  const lines = [
    "host: 127.0.0.1",
    `port: ${options.port}`,
    `max_pending: ${options.maxPendingBytes ?? 256 * 1024 * 1024}`,
    'write_deadline: "1s"',
    `log_file: ${JSON.stringify(join(directory, "nats-server.log"))}`,
  ];
  if (options.configuration !== undefined) lines.push(options.configuration);
  return `${lines.join("\n")}\n`;
}

/**
 * Replaces the shell by the server after a line of input, which is sent once the watchdog runs. If this
 * process is killed earlier, the input ends and the server never starts.
 */
const startScript = 'read -r _ && exec "$@"';

class NatsServerProcess implements NatsServer {
  readonly port: number;
  readonly url: string;
  readonly #executable: string;
  readonly #configPath: string;
  readonly #temporary: string | undefined;
  #child: ChildProcess | undefined;
  #watchdog: ChildProcess | undefined;

  constructor(executable: string, configPath: string, port: number, temporary: string | undefined) {
    this.#executable = executable;
    this.#configPath = configPath;
    this.port = port;
    this.url = `nats://127.0.0.1:${port}`;
    this.#temporary = temporary;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  async exited(): Promise<void> {
    const child = this.#child;
    if (child !== undefined) await new Promise((resolve) => child.once("exit", resolve));
  }

  async restart(): Promise<void> {
    if (this.#child !== undefined) return;
    if (await listens(this.port)) throw new Error(`port ${this.port} is already in use`);
    // The server shares the machine with the nodes. With more threads, Go's scheduler wastes CPU on wake-ups.
    const env = { GOMAXPROCS: "1", ...process.env };
    const child = spawn("/bin/sh", ["-c", startScript, "sh", this.#executable, "-c", this.#configPath], {
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
      env,
    });
    this.#child = child;
    child.unref();
    this.#watchdog = child.pid === undefined ? undefined : startWatchdog(child.pid);
    child.stdin.on("error", () => {});
    child.stdin.end("\n");
    let failure: string | undefined;
    child.once("error", (error) => {
      failure = error.message;
    });
    child.once("exit", (code, signal) => {
      failure ??= `it exited (${signal ?? code})`;
      if (this.#child !== child) return;
      this.#child = undefined;
      this.#watchdog?.kill("SIGKILL");
    });
    for (let tries = 0; tries < 500 && failure === undefined; tries++) {
      if (await listens(this.port)) return;
      await delay(10);
    }
    child.kill("SIGKILL");
    throw new Error(`nats-server failed to listen on port ${this.port}: ${failure ?? "timed out after 5 s"}`);
  }

  kill(): Promise<void> {
    return this.#terminate("SIGKILL");
  }

  signal(signal: "SIGSTOP" | "SIGCONT"): void {
    this.#child?.kill(signal);
  }

  async stop(): Promise<void> {
    await this.#terminate("SIGTERM");
    if (this.#temporary !== undefined) rmSync(this.#temporary, { recursive: true, force: true });
  }

  async #terminate(signal: NodeJS.Signals): Promise<void> {
    const child = this.#child;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const exited = new Promise((resolve) => child.once("exit", resolve));
    child.kill(signal);
    const stop = new AbortController();
    const late = delay(3_000, "late", { signal: stop.signal }).catch(() => undefined);
    if ((await Promise.race([exited, late])) === "late") child.kill("SIGKILL");
    stop.abort();
    await exited;
  }
}

/**
 * Starts a watchdog process that kills the server when its stdin closes. That happens when this process
 * exits, even by `kill -9`.
 */
function startWatchdog(pid: number): ChildProcess {
  const watchdog = spawn("/bin/sh", ["-c", `cat >/dev/null; kill -9 ${pid}`], {
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  });
  watchdog.on("error", () => {});
  watchdog.stdin.on("error", () => {});
  watchdog.unref();
  if (watchdog.stdin instanceof Socket) watchdog.stdin.unref();
  return watchdog;
}

function listens(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1");
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", () => resolve(false));
  });
}
