import { join } from "node:path";
import { until } from "../wait.ts";
import { runCommand } from "./command.ts";
import { ManagedProcess } from "./processes.ts";
import { kvorumMain } from "./root.ts";
import type { Scope } from "./scope.ts";

/** Commit times in µs since 1970, both inclusive. */
export interface RestorableRange {
  readonly from: number;
  readonly to: number;
}

export interface CommandsOptions {
  /** The built command of another checkout. */
  readonly main?: string;
  readonly environment?: Readonly<Record<string, string>>;
}

/** Runs `kvorum` commands against one cluster. */
export class Commands {
  readonly #scope: Scope;
  readonly #folder: string;
  readonly #main: string;
  readonly #environment: Readonly<Record<string, string>>;

  /** @param folder - the working directory, which also receives the logs */
  constructor(scope: Scope, folder: string, urls: readonly string[], options: CommandsOptions = {}) {
    this.#scope = scope;
    this.#folder = folder;
    this.#main = options.main ?? kvorumMain;
    this.#environment = { ...options.environment, KVORUM_URL: urls.join(",") };
  }

  /** Starts a command, which is killed when the scope ends. Its output is appended to `NAME.log`. */
  start(name: string, args: readonly string[], onLine?: (line: string) => void): ManagedProcess {
    const started = new ManagedProcess({
      command: [process.execPath, this.#main, ...args],
      environment: this.#environment,
      logPath: join(this.#folder, `${name}.log`),
      ...(onLine !== undefined && { onLine }),
    });
    this.#scope.defer(() => started.kill());
    return started;
  }

  /** @returns the command's result under `--json` @throws Error unless it exits with 0 */
  async json<T>(...args: readonly string[]): Promise<T> {
    // A timeout would bound a whole transfer, which may be long in a benchmark or under faults.
    const environment = { ...this.#environment, KVORUM_TIMEOUT: undefined };
    const options = { folder: this.#folder, environment };
    const { code, out, err } = await runCommand(process.execPath, [this.#main, ...args, "--json"], options);
    if (code !== 0) throw new Error(`kvorum ${args.join(" ")} exited with ${code}: ${out}${err}`);
    return JSON.parse(out) as T;
  }

  /** Waits until an undamaged archive reaches `micros`. @returns its restorable times */
  untilArchived(archive: string, micros: number): Promise<readonly RestorableRange[]> {
    const covers = async (): Promise<readonly RestorableRange[] | false> => {
      const { ranges } = await this.json<{ ranges: RestorableRange[] }>("backup", "verify", archive);
      return ranges.some(({ to }) => to >= micros) && ranges;
    };
    return until(`${archive} reaches ${micros}`, covers, { everyMs: 1_000, limitMs: 300_000 });
  }
}
