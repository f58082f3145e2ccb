import { type ChildProcess, fork } from "node:child_process";
import { extname } from "node:path";
import { fileURLToPath } from "node:url";
import type { System } from "../../load/requests.ts";
import type { Layout } from "../../servers/kvorum.ts";
import { type RunningSystem, urlOf } from "../../servers/served.ts";
import type { ApplicationSpec, Round, RoundResult } from "./process.ts";

/** `baseline` is another build of Kvorum. */
export type ContenderName = System | "baseline";

/** A system to compare, before it is started. */
export interface Entrant {
  readonly name: ContenderName;
  /** etcd has none. */
  readonly layout?: Layout | undefined;
  /** The path of the baseline's client. */
  readonly client?: string;
}

export interface Contender extends Entrant, RunningSystem {}

/** The contender that a sample was taken from. */
export interface Origin {
  readonly system: ContenderName;
  readonly layout?: Layout | undefined;
}

export function originOf({ name, layout }: Entrant): Origin {
  return { system: name, layout };
}

export function labelOf({ name, layout }: Entrant): string {
  return layout === undefined ? name : `${name} ${layout}`;
}

export function specOf(
  { system, hosts, client }: Contender,
  { keys, valueBytes }: Pick<ApplicationSpec, "keys" | "valueBytes">,
): ApplicationSpec {
  return { system, urls: hosts.map(urlOf), client, keys, valueBytes };
}

/** Controls one application process. It inherits Node's flags, so `--cpu-prof` profiles the client too. */
export class Application<Request extends object = Round, Result = RoundResult, Spec = ApplicationSpec> {
  readonly #child: ChildProcess;
  readonly #exited: Promise<string>;

  /** @param module - the program, relative to this file and without its extension */
  constructor(spec: NoInfer<Spec>, module = "./process") {
    const program = new URL(`${module}${extname(fileURLToPath(import.meta.url))}`, import.meta.url);
    const child = fork(fileURLToPath(program), [JSON.stringify(spec)], { stdio: ["ignore", 2, 2, "ipc"] });
    this.#child = child;
    this.#exited = new Promise((resolve) =>
      child.once("exit", (code, signal) => resolve(`${signal ?? code}`)),
    );
  }

  /** @throws Error if the process exits first */
  run(round: Request): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#child.once("message", (result) => resolve(result as Result));
      void this.#exited.then((status) => reject(new Error(`the client's process exited early (${status})`)));
      // A failure to send means that the process has exited, which is reported above.
      this.#child.send(round, () => {});
    });
  }

  /** Makes a service's application start no more calls in its round. */
  endRound(): void {
    this.#child.send("end", () => {});
  }

  async stop(): Promise<void> {
    if (this.#child.connected) this.#child.disconnect();
    await this.#exited;
  }
}
