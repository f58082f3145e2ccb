import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { delimiter, join } from "node:path";
import type { Scope } from "../support/launcher/scope.ts";

/** Debian's `redis-tools` has the server's program under the second name, and starts no service. */
export const redisServerPath: string | undefined = ["redis-server", "redis-check-rdb"]
  .flatMap((name) => (process.env["PATH"] ?? "").split(delimiter).map((folder) => join(folder, name)))
  .find((path) => existsSync(path));

/** A script that runs for longer hangs. */
const replyMsMax = 20_000;
const endMarker = "the end of the replies";

/** A private Redis on a Unix socket. It is replaced if a command crashes it or hangs. */
export class RedisServer {
  readonly #folder: string;
  #running: { readonly child: ChildProcess; readonly socket: Socket } | undefined;

  constructor(scope: Scope) {
    this.#folder = scope.folder();
    scope.defer(() => this.#stop());
  }

  /** @returns the bytes of all replies in Latin-1, or undefined if the server has crashed or hangs */
  async send(commands: readonly (readonly string[])[]): Promise<string | undefined> {
    this.#running ??= await this.#start();
    const { socket } = this.#running;
    const encode = (words: readonly string[]): string =>
      `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
    socket.write([...commands, ["ECHO", endMarker]].map(encode).join(""), "latin1");
    const end = `$${endMarker.length}\r\n${endMarker}\r\n`;
    let text = "";
    try {
      for await (const part of socket.iterator({ destroyOnReturn: false })) {
        text += part;
        if (text.endsWith(end)) return text.slice(0, -end.length);
      }
    } catch {
      // A crash can reset the connection, and the timeout destroys it.
    }
    await this.#stop();
    return undefined;
  }

  async #start(): Promise<{ child: ChildProcess; socket: Socket }> {
    const path = join(this.#folder, "redis.sock");
    const flags = ["--port", "0", "--unixsocket", path, "--save", "", "--crash-log-enabled", "no"];
    const child = spawn(redisServerPath ?? "", flags, {
      argv0: "redis-server",
      cwd: this.#folder,
      stdio: ["ignore", "pipe", "ignore"],
    });
    let log = "";
    await new Promise<void>((resolve, reject) => {
      child.once("error", reject).once("exit", () => reject(new Error(`redis-server has exited: ${log}`)));
      child.stdout.on("data", (part) => {
        log = `${log}${part}`.slice(-4096);
        if (/ready to accept connections/i.test(log)) resolve();
      });
    });
    const socket = connect(path).setEncoding("latin1");
    socket.setTimeout(replyMsMax, () => socket.destroy()).on("error", () => {});
    return { child, socket };
  }

  async #stop(): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    running?.socket.destroy();
    if (running?.child.kill("SIGKILL") === true) await once(running.child, "exit");
  }
}
