import { randomUUID } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { link, mkdir, readdir, readFile, rm, rmdir, stat, writeFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { errorCode } from "#proto/responses";
import { markerName } from "../archive/objects.ts";
import { unless } from "../base/errors.ts";
import { type Store, StoreError } from "../base/store.ts";
import { syncFolder, syncParent } from "./real-files.ts";

/** Holds each object until it is synced. */
const unfinishedFolder = ".unfinished";
const permanentCodes = ["EACCES", "EPERM", "EROFS", "ENOTDIR", "EISDIR", "ENOTSUP", "ENAMETOOLONG", "ELOOP"];
const syncedFoldersMax = 64;

/**
 * A store in a directory, readable only by its owner. An object is synced under a temporary name and then
 * linked, because a link is atomic and, unlike a rename, fails if the name is taken.
 */
export class DirectoryStore implements Store {
  readonly location: string;
  readonly #root: string;
  /** Folders whose own entries are known to be durable. */
  readonly #synced = new Set<string>();
  #prepared: Promise<void> | undefined;
  /** The file system of the directory, once it is prepared. */
  #device: number | undefined;

  constructor(location: string) {
    this.location = location;
    this.#root = resolve(location);
  }

  read(name: string): Promise<Uint8Array | undefined> {
    return this.#attempt("read", name, () => unless(["ENOENT"], readFile(join(this.#root, name))));
  }

  create(name: string, bytes: Uint8Array): Promise<boolean> {
    return this.#attempt("write", name, async () => {
      if (name === markerName && (await this.#isOnSameDevice())) this.#prepared = undefined;
      this.#prepared ??= this.#prepare().catch((error: unknown) => {
        this.#prepared = undefined;
        throw error;
      });
      await this.#prepared;
      const unfinished = join(this.#root, unfinishedFolder, randomUUID());
      try {
        await writeFile(unfinished, bytes, { flag: "wx", mode: 0o600, flush: true });
        return await this.#link(unfinished, name);
      } catch (error) {
        this.#synced.clear();
        throw error;
      } finally {
        await rm(unfinished, { force: true });
      }
    });
  }

  list(folder: string): Promise<readonly string[]> {
    return this.#attempt("list", folder, async () => {
      const names = (await unless(["ENOENT"], readdir(join(this.#root, folder)))) ?? [];
      return names.filter((name) => name !== unfinishedFolder && name !== "lost+found").sort();
    });
  }

  remove(name: string): Promise<void> {
    return this.#attempt("remove", name, async () => {
      await rm(join(this.#root, name), { force: true });
      // A top-level folder stays, because the next object may be on its way into it.
      for (let folder = dirname(name); folder.includes("/"); folder = dirname(folder)) {
        const removed = rmdir(join(this.#root, folder)).then(() => true);
        if ((await unless(["ENOTEMPTY", "EEXIST", "ENOENT"], removed)) === undefined) return;
        this.#synced.delete(folder);
      }
    });
  }

  /**
   * Runs only before the first object and before a marker, so that a directory that disappears causes
   * errors, and is not replaced by a part of an archive. It also removes the temporary files of killed
   * processes; a live one retries its write.
   */
  async #prepare(): Promise<void> {
    const folder = join(this.#root, unfinishedFolder);
    await mkdir(folder, { recursive: true, mode: 0o700 });
    await syncParent(this.#root);
    for (const name of await readdir(folder)) await rm(join(folder, name), { force: true });
    this.#device = (await stat(folder)).dev;
    this.#synced.clear();
  }

  /** Tells a deleted directory from an unmounted one, which must not be replaced on another disk (R94). */
  async #isOnSameDevice(): Promise<boolean> {
    for (let path = this.#root; ; path = dirname(path)) {
      const found = await unless(["ENOENT"], stat(path));
      if (found !== undefined) return found.dev === this.#device;
    }
  }

  async #link(from: string, name: string): Promise<boolean> {
    await this.#ensure(dirname(name));
    const linked = link(from, join(this.#root, name)).then(() => true);
    const isCreated = (await unless(["EEXIST"], linked)) ?? false;
    // An existing object may stem from an attempt that failed before this sync.
    await syncFolder(join(this.#root, dirname(name)));
    return isCreated;
  }

  async #ensure(folder: string): Promise<void> {
    if (folder === "." || this.#synced.has(folder)) return;
    await this.#ensure(dirname(folder));
    await unless(["EEXIST"], mkdir(join(this.#root, folder), { mode: 0o700 }));
    await syncFolder(join(this.#root, dirname(folder)));
    if (this.#synced.size >= syncedFoldersMax) this.#synced.clear();
    this.#synced.add(folder);
  }

  async #attempt<T>(verb: string, name: string, run: () => Promise<T>): Promise<T> {
    try {
      return await run();
    } catch (error) {
      if (!(error instanceof Error && "code" in error)) throw error;
      const code = errorCode(error);
      const isPermanent = permanentCodes.includes(code);
      const isLink = "syscall" in error && error.syscall === "link";
      const hint = isLink && isPermanent ? "; an archive needs a file system with hard links" : "";
      throw new StoreError(`cannot ${verb} ${join(this.location, name)}: ${code}${hint}`, !isPermanent);
    }
  }
}

/** Whether a directory holds an archive, as opposed to a single backup or nothing. */
export function holdsArchive(folder: string): boolean {
  return existsSync(join(folder, markerName)) || hasSegments(folder);
}

/**
 * Recognises an archive that has lost its marker, so that no ordinary backup is written into it. The backup
 * of a keyspace named `segments` has only names with an extension there.
 */
function hasSegments(folder: string): boolean {
  try {
    return readdirSync(join(folder, "segments")).some((name) => /^\d{6}$/.test(name));
  } catch {
    return false;
  }
}
