/**
 * The encryption of a single backup: each file of a directory is an age file, and so is a stream.
 * @module
 */
import { BackupError, KeyError } from "../base/errors.ts";
import type { Files } from "../base/files.ts";
import { CiphertextError, versionLine } from "./age.ts";
import { type Chunks, withStart } from "./chunks.ts";
import { isEncrypted, type Keyring, missingKeyError } from "./keyring.ts";

type Write = (chunk: Uint8Array) => Promise<void>;

/**
 * The content of a file or a stream, which is decrypted if it is encrypted.
 * @param onPlain - called first if it is neither encrypted nor empty
 * @throws KeyError, or BackupError if it is damaged
 */
export async function* decrypted(
  name: string,
  input: Chunks,
  keyring: Keyring | undefined,
  onPlain: () => void,
): Chunks {
  const contentOf = (start: Buffer, whole: Chunks): Chunks => {
    if (start.toString("latin1", 0, versionLine.length).startsWith("-----BEGIN AGE"))
      throw new BackupError("failed", `${name} is an armored age file: pipe it through age -d`);
    if (!isEncrypted(start)) {
      if (start.length > 0) onPlain();
      return whole;
    }
    if (keyring === undefined) throw missingKeyError(name);
    return keyring.decryptStream(name, whole);
  };
  try {
    yield* withStart(input, versionLine.length, contentOf);
  } catch (error) {
    if (!(error instanceof CiphertextError)) throw error;
    throw new BackupError("failed", `${name}: the backup is damaged: ${error.message}`);
  }
}

/**
 * The files of a backup that is being written. Reading one throws a KeyError unless it is encrypted exactly
 * if there are keys, so that no backup is partly plain (R96).
 */
export function encryptedFiles(files: Files, keyring: Keyring | undefined): Files {
  const rejectPlain = (path: string): void => {
    if (keyring === undefined) return;
    throw new KeyError(`${path} is from an unfinished backup that is not encrypted: use an empty directory`);
  };
  return {
    ...files,
    read: (path) => decrypted(path, files.read(path), keyring, () => rejectPlain(path)),
    write: (path, texts) => files.write(path, keyring?.encryptStream(bytesOf(texts)) ?? texts),
  };
}

async function* bytesOf(pieces: Parameters<Files["write"]>[1]): Chunks {
  for await (const piece of pieces) yield typeof piece === "string" ? Buffer.from(piece) : piece;
}

/** Runs `produce`, and passes what it writes on to `write`, as one age file if there are keys. */
export async function writeEncrypted(
  keyring: Keyring | undefined,
  write: Write,
  produce: (write: Write) => Promise<void>,
): Promise<void> {
  if (keyring === undefined) return produce(write);
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const writer = writable.getWriter();
  // A failure on either side of the stream ends the other, and the loop throws it.
  const producing = produce((chunk) => writer.write(chunk))
    .then(() => writer.close())
    .catch((error: unknown) => writer.abort(error));
  try {
    for await (const chunk of keyring.encryptStream(readable)) await write(chunk);
  } finally {
    await producing;
  }
}
