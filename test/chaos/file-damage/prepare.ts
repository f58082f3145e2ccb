import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "#runtime";
import { historyOf } from "./history.ts";
import type { StoreRequest } from "./store-main.ts";
import type { StoreProcess } from "./store-process.ts";
import { kindOf } from "./structure.ts";

export const stops = ["kill -9", "clean stop", "kill -9 in a flush"] as const;
export type Stop = (typeof stops)[number];

export interface FileCopy {
  /** Relative to the data directory. */
  readonly name: string;
  readonly content: Buffer;
}

export interface StoreSpec {
  readonly dir: string;
  /** Selects the history. */
  readonly seed: number;
  readonly stop: Stop;
}

/** A flush of a small store takes about this long. */
const flushMs = 30;

/**
 * Writes a history to a new data directory, and stops the writer.
 * @returns the distinct copies of its files from between the steps
 */
export async function prepareStore(
  writer: StoreProcess,
  { dir, seed, stop }: StoreSpec,
  random: Random,
): Promise<readonly FileCopy[]> {
  const run = async (request: StoreRequest): Promise<void> => {
    const response = await writer.request(request);
    if ("error" in response) throw new Error(`store ${seed} cannot be written: ${response.error}`);
  };
  const history = historyOf(seed);
  const copies: FileCopy[] = [];
  for (const step of history.keys()) {
    await run({ kind: "step", dir, seed, step });
    for (const copy of readFiles(dir)) {
      const isKnown = copies.some(({ name, content }) => name === copy.name && content.equals(copy.content));
      if (!isKnown) copies.push(copy);
    }
  }
  if (stop === "clean stop") await run({ kind: "close" });
  if (stop === "kill -9 in a flush") {
    void writer.request({ kind: "step", dir, seed, step: history.findIndex(({ kind }) => kind === "flush") });
    await sleep(random.below(flushMs));
  }
  await writer.kill();
  return copies;
}

/** Reads the files that the drill damages, in the order of their names. */
export function readFiles(dir: string): FileCopy[] {
  const names = readdirSync(dir, { recursive: true, encoding: "utf8" }).sort();
  return names.flatMap((name) => {
    try {
      return kindOf(name) === undefined ? [] : [{ name, content: readFileSync(join(dir, name)) }];
    } catch (error) {
      // A running store deletes and renames files.
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
      throw error;
    }
  });
}
