/** Checks what a part needs, and installs the missing programs through `scripts/setup.mjs`. @module */
import process from "node:process";
import { type Host, lastLineOf, minutesMs, type Outcome } from "./host.ts";

export type Need =
  { readonly kind: "root" } | Probe | { readonly kind: "programs"; readonly programs: readonly Program[] };

/** A command that succeeds if the machine has a capability. */
export interface Probe {
  readonly kind: "probe";
  /** The reason for skipping the part if the command fails. */
  readonly lack: string;
  readonly argv: readonly string[];
  /** A file that makes the capability unnecessary. */
  readonly unless?: string;
}

export interface Program {
  readonly name: string;
  /** A shell command that succeeds if the program is installed. By default its name must be on the PATH. */
  readonly check?: string;
  readonly source: "apt" | "conda";
  readonly package: string;
}

export const setupLog = ".cache/verify/setup.log";
/** Some of the commands download programs. */
const limitMs = minutesMs(15);

/** Provides the needs of one run. It runs each probe once, and offers each package once. */
export class Provider {
  readonly #host: Host;
  /** Whether each probe succeeded, by its `lack`. */
  readonly #probed = new Map<string, boolean>();
  readonly #offered = new Set<string>();

  constructor(host: Host) {
    this.#host = host;
    host.clear(setupLog);
  }

  /** @returns why the first unmet need cannot be met; undefined if all are met */
  async provide(needs: readonly Need[]): Promise<string | undefined> {
    for (const need of needs) {
      const lack = await this.#lackOf(need);
      if (lack !== undefined) return lack;
    }
    return undefined;
  }

  async #lackOf(need: Need): Promise<string | undefined> {
    if (need.kind === "root") return this.#host.isRoot ? undefined : "needs root";
    if (need.kind === "programs") return await this.#install(need.programs);
    if (need.unless !== undefined && this.#host.exists(need.unless)) return undefined;
    const isMet = this.#probed.get(need.lack) ?? succeeded(await this.#run(need.argv));
    this.#probed.set(need.lack, isMet);
    return isMet ? undefined : need.lack;
  }

  async #install(programs: readonly Program[]): Promise<string | undefined> {
    const missing = await this.#missingOf(programs);
    const setup = [process.execPath, "scripts/setup.mjs"];
    // conda-forge comes first, because it needs no root and changes nothing outside the checkout.
    for (const program of missing.filter(({ source }) => source === "conda")) {
      const outcome = await this.#run([...setup, "conda", program.package]);
      if (outcome.end !== "exited") return `the installation of ${program.package} did not finish`;
      const line = lastLineOf(outcome.output);
      if (outcome.code !== 0) return line.replace(/^kvorum: /, "");
      this.#host.addToPath(line);
    }
    const fromApt = missing.filter(({ source }) => source === "apt").map((program) => program.package);
    const packages = [...new Set(fromApt)].filter((name) => !this.#offered.has(name));
    for (const name of packages) this.#offered.add(name);
    if (packages.length > 0 && !this.#host.isInterrupted())
      await this.#host.runInTerminal([...setup, "apt", ...packages]);
    const left = (await this.#missingOf(missing)).map(
      (program) => `${program.name} (${program.source} package ${program.package})`,
    );
    return left.length === 0 ? undefined : `could not install ${left.join(", ")}`;
  }

  async #missingOf(programs: readonly Program[]): Promise<Program[]> {
    const missing: Program[] = [];
    for (const program of programs) {
      const { name, check = `command -v ${name}` } = program;
      if (!succeeded(await this.#run(["sh", "-c", check]))) missing.push(program);
    }
    return missing;
  }

  #run(argv: readonly string[]): Promise<Outcome> {
    return this.#host.run({ argv, limitMs, log: setupLog });
  }
}

const succeeded = (outcome: Outcome): boolean => outcome.end === "exited" && outcome.code === 0;
