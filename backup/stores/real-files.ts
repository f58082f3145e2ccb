import { createCipheriv, createDecipheriv, type Decipheriv, randomBytes } from "node:crypto";
import { createReadStream } from "node:fs";
import {
  type FileHandle,
  mkdir,
  mkdtemp,
  open,
  readdir,
  rename,
  rm,
  stat,
  writeFile,
} from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { unless } from "../base/errors.ts";
import type { Files, TemporaryFiles } from "../base/files.ts";

const chunkBytes = 2 ** 15;

export const realFiles: Files = {
  async kindOf(path) {
    const found = await stat(path).catch(() => undefined);
    if (found === undefined) return undefined;
    return found.isDirectory() ? "folder" : "file";
  },
  async list(folder) {
    const entries = await readdir(folder, { withFileTypes: true });
    return entries.map((entry) => ({ name: entry.name, isFolder: entry.isDirectory() }));
  },
  read: (path) => createReadStream(path),
  write: (path, pieces) => writeFile(path, pieces, { flush: true }),
  async rename(from, to) {
    await rename(from, to);
    await syncParent(to);
  },
  remove: (path) => rm(path, { recursive: true, force: true }),
  async createFolder(path) {
    const folder = resolve(path);
    const firstCreated = (await mkdir(folder, { recursive: true, mode: 0o700 })) ?? folder;
    for (let own = folder; own.length > firstCreated.length; own = dirname(own)) await syncParent(own);
    await syncParent(firstCreated);
  },
  createTemporaryFolder: () => mkdtemp(join(tmpdir(), "kvorum-backup-")),
};

export async function syncFolder(path: string): Promise<void> {
  const folder = await open(path, "r");
  try {
    await folder.sync();
  } finally {
    await folder.close();
  }
}

/** Makes the name of a file or folder survive a power loss, unless its parent may not be read. */
export async function syncParent(path: string): Promise<void> {
  await unless(["EACCES"], syncFolder(dirname(path)));
}

/**
 * Files in `$TMPDIR`. The blocks of a removed file stay on the disk, so each file is encrypted with a key of
 * its own, which exists only in memory (R96).
 */
export const realTemporaryFiles: TemporaryFiles = {
  get location() {
    return tmpdir();
  },
  async open() {
    const file = await anonymousFile();
    const key = randomBytes(32);
    const counter = Buffer.alloc(16);
    const cipher = createCipheriv("aes-256-ctr", key, counter);
    return {
      append: (text) => file.appendFile(cipher.update(text, "utf8")),
      chunks: () => chunksOf(file, createDecipheriv("aes-256-ctr", key, counter)),
      close: () => file.close(),
    };
  },
};

/** The file is unlinked at once, so that no copy of the data is left even if the process is killed. */
async function anonymousFile(): Promise<FileHandle> {
  const folder = await mkdtemp(join(tmpdir(), "kvorum-input-"));
  try {
    return await open(join(folder, "lines"), "a+", 0o600);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function* chunksOf(file: FileHandle, decipher: Decipheriv): AsyncIterable<Uint8Array> {
  const buffer = Buffer.allocUnsafe(chunkBytes);
  for (let position = 0; ;) {
    const { bytesRead } = await file.read(buffer, 0, chunkBytes, position);
    if (bytesRead === 0) return;
    position += bytesRead;
    yield decipher.update(buffer.subarray(0, bytesRead));
  }
}
