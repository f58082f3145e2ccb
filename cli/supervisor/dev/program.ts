import { type ChildProcess, spawn } from "node:child_process";
import { exitCodeOf } from "../../machine/exit-status.ts";

const stopLimitMs = 3000;

/** The program that `kvorum dev` runs once its cluster is ready. */
export class Program {
  readonly #child: ChildProcess;
  /** As a shell reports it: 127 if the program cannot be started, and 128 plus the signal that killed it. */
  readonly exitCode: Promise<number>;

  constructor(command: readonly string[], env: NodeJS.ProcessEnv, print: (line: string) => void) {
    const [program = "", ...args] = command;
    this.#child = spawn(program, args, { stdio: "inherit", env });
    this.exitCode = new Promise((resolve) => {
      this.#child.once("error", (error) => {
        print(`${program}: ${error.message}`);
        resolve(127);
      });
      void exitCodeOf(this.#child).then(resolve);
    });
  }

  /** Does nothing if the program has exited. */
  async stop(): Promise<void> {
    this.#child.kill("SIGTERM");
    const timer = setTimeout(() => this.#child.kill("SIGKILL"), stopLimitMs);
    await this.exitCode;
    clearTimeout(timer);
  }
}
