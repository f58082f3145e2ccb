import { type ChildProcess, fork } from "node:child_process";
import { extname } from "node:path";
import { fileURLToPath } from "node:url";
import type { ApplicationSpec, Round, RoundResult } from "./process.ts";

/**
 * Controls one process of `process.ts`. It inherits Node's flags, so `--cpu-prof` profiles the client too.
 */
export class Application {
  readonly #child: ChildProcess;
  readonly #exited: Promise<string>;

  constructor(spec: ApplicationSpec) {
    const program = new URL(`./process${extname(fileURLToPath(import.meta.url))}`, import.meta.url);
    const child = fork(fileURLToPath(program), [JSON.stringify(spec)], { stdio: ["ignore", 2, 2, "ipc"] });
    this.#child = child;
    this.#exited = new Promise((resolve) =>
      child.once("exit", (code, signal) => resolve(`${signal ?? code}`)),
    );
  }

  /** @throws Error if the process exits first */
  run(round: Round): Promise<RoundResult> {
    return new Promise((resolve, reject) => {
      this.#child.once("message", (result: RoundResult) => resolve(result));
      void this.#exited.then((status) => reject(new Error(`the client's process exited early (${status})`)));
      // A failure to send means that the process has exited, which is reported above.
      this.#child.send(round, () => {});
    });
  }

  async stop(): Promise<void> {
    if (this.#child.connected) this.#child.disconnect();
    await this.#exited;
  }
}
