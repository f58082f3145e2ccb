import { closeSync, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { NodeEnvironment } from "../../support/launcher/cluster.ts";
import { root } from "../../support/launcher/root.ts";
import type { EnvironmentOptions } from "./environment.ts";
import { run } from "./run.ts";

/** Offsets in the control file. They must match preload.c. */
const offsets = { syncDelayMicros: 0, syncsLie: 8, wallOffsetMicros: 16, tableBytesPerS: 24 } as const;

/** Controls a library that is preloaded into one node and injects faults into its libc calls. */
export class Preload {
  readonly place: NodeEnvironment;
  readonly #file: number;

  constructor(library: string, faultsPath: string) {
    this.place = { environment: { LD_PRELOAD: library, KVORUM_FAULTS: faultsPath } };
    this.#file = openSync(faultsPath, "w+");
    for (const what of Object.keys(offsets) as (keyof typeof offsets)[]) this.set(what, 0);
  }

  set(what: keyof typeof offsets, value: number): void {
    const bytes = Buffer.alloc(8);
    bytes.writeBigInt64LE(BigInt(Math.round(value)));
    writeSync(this.#file, bytes, 0, 8, offsets[what]);
  }

  close(): void {
    closeSync(this.#file);
  }
}

/** Creates one for each node. Needs a C compiler. */
export async function makePreloads({
  folder,
  names,
  defer,
}: Pick<EnvironmentOptions, "folder" | "names" | "defer">): Promise<ReadonlyMap<string, Preload>> {
  const library = join(folder, "preload.so");
  const source = join(root, "test/chaos/environments/preload.c");
  await run("cc", "-shared", "-fPIC", "-O2", "-Wall", "-o", library, source, "-ldl");
  const preloads = new Map(
    names.map((name) => [name, new Preload(library, join(folder, `${name}.faults`))] as const),
  );
  defer(() => {
    for (const preload of preloads.values()) preload.close();
  });
  return preloads;
}
