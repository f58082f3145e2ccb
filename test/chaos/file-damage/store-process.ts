import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { root } from "../../support/launcher/root.ts";
import type { StoreRequest, StoreResponse } from "./store-main.ts";

/** A request that takes longer has hung. */
const requestMsMax = 120_000;

/** A child process that opens stores, so that the drill can kill it, fail its reads and survive its crash. */
export class StoreProcess {
  readonly #environment: Readonly<Record<string, string>>;
  #child: ChildProcess | undefined;

  constructor(environment: Readonly<Record<string, string>> = {}) {
    this.#environment = environment;
  }

  /** Starts the process if necessary. Only one request may be in flight. */
  request(request: StoreRequest): Promise<StoreResponse> {
    this.#child ??= fork(join(root, "dist/test/chaos/file-damage/store-main.js"), {
      env: { ...process.env, ...this.#environment },
      execArgv: [],
    });
    const child = this.#child;
    return new Promise((resolve) => {
      const timer = setTimeout(() => child.kill("SIGKILL"), requestMsMax);
      const respond = (response: StoreResponse): void => {
        clearTimeout(timer);
        child.off("message", respond).off("exit", onExit);
        resolve(response);
      };
      const onExit = (): void =>
        respond({ error: `the process ended: ${child.signalCode ?? child.exitCode}` });
      child.on("message", respond).on("exit", onExit).send(request);
    });
  }

  /** `kill -9`. The next request starts a new process. */
  async kill(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child?.kill("SIGKILL") === true) await once(child, "exit");
  }
}
