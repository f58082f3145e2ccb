import { mkdirSync, rmSync, statfsSync } from "node:fs";
import { join } from "node:path";
import { until } from "../../support/wait.ts";
import type { EnvironmentOptions } from "./environment.ts";
import { run } from "./run.ts";

/** An XFS file system on a loop device. A power loss discards all unsynced data, including renames. */
export class Volume {
  readonly directory: string;
  readonly #image: string;
  readonly #filler: string;

  private constructor(folder: string, name: string) {
    this.directory = join(folder, name);
    this.#image = join(folder, `${name}.xfs`);
    this.#filler = join(this.directory, "filler");
  }

  /** Creates and mounts a volume. Needs root and xfsprogs. */
  static async make(folder: string, name: string): Promise<Volume> {
    const volume = new Volume(folder, name);
    mkdirSync(volume.directory);
    await run("truncate", "--size=1G", volume.#image);
    await run("mkfs.xfs", "-q", volume.#image);
    await volume.#mount();
    return volume;
  }

  async #mount(): Promise<void> {
    await run("mount", "-o", "loop", this.#image, this.directory);
  }

  async unmount(): Promise<void> {
    await until(`${this.directory} is not in use`, async () => {
      await run("umount", this.directory);
      return true;
    });
  }

  /** Stops all writes to the device, including those in the page cache. */
  async losePower(): Promise<void> {
    await run("xfs_io", "-x", "-c", "shutdown", this.directory);
  }

  /** Remounts the volume. No process may still use it. */
  async remount(): Promise<void> {
    await this.unmount();
    await this.#mount();
  }

  /** Fills the disk until `share` of it is free. */
  async fill(share: number): Promise<void> {
    let offset = 0;
    // The node keeps writing, so an allocation may fail. A failed one keeps its blocks, and the next starts
    // after it.
    await until(`${this.directory} is filled`, async () => {
      const { bavail, bsize, blocks } = statfsSync(this.directory);
      const bytes = Math.floor((bavail - blocks * share) * bsize);
      if (bytes <= 0) return true;
      const from = offset;
      offset += bytes;
      await run("fallocate", "--offset", `${from}`, "--length", `${bytes}`, this.#filler);
      return true;
    });
  }

  clear(): void {
    rmSync(this.#filler, { force: true });
  }
}

/** Creates one volume for each node, by node name. */
export async function makeVolumes({
  folder,
  names,
  defer,
}: Pick<EnvironmentOptions, "folder" | "names" | "defer">): Promise<ReadonlyMap<string, Volume>> {
  const volumes = new Map<string, Volume>();
  for (const name of names) {
    const volume = await Volume.make(folder, name);
    defer(() => volume.unmount());
    volumes.set(name, volume);
  }
  return volumes;
}
