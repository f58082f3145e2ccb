import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { NodeEnvironment } from "./cluster.ts";

/** Offsets `Date.now()` by the number in a file, which it reads every 20 ms. */
const preload = `import { readFileSync } from "node:fs";
const read = () => Number(readFileSync(process.env.CLOCK_OFFSET_FILE, "utf8"));
let offsetMs = read();
setInterval(() => { offsetMs = read(); }, 20).unref();
const now = Date.now;
Date.now = () => now() + offsetMs;
`;

/** Steps the wall clocks of real processes, through a preloaded module. */
export class SteppedClocks {
  readonly #folder: string;
  readonly #module: string;

  constructor(folder: string) {
    this.#folder = folder;
    this.#module = join(folder, "stepped-clock.mjs");
    writeFileSync(this.#module, preload);
  }

  /** The environment of a process whose clock is right until `set` changes it. */
  environmentOf(name: string): NodeEnvironment {
    this.set([name], 0);
    const options = `--import ${pathToFileURL(this.#module)}`;
    return { environment: { NODE_OPTIONS: options, CLOCK_OFFSET_FILE: this.#fileOf(name) } };
  }

  set(names: readonly string[], offsetMs: number): void {
    for (const file of names.map((name) => this.#fileOf(name))) {
      writeFileSync(`${file}.new`, `${offsetMs}`);
      renameSync(`${file}.new`, file);
    }
  }

  #fileOf(name: string): string {
    return join(this.#folder, `${name}.offset`);
  }
}
