import type { Encrypter } from "age-encryption";
import { KeyError } from "../base/errors.ts";
import { CiphertextError, decryptFile, headerBytesMax, type PrivateKey, versionLine } from "./age.ts";
import { type Chunks, withStart } from "./chunks.ts";

/**
 * A stanza of this type, which other programs ignore, names the key by the start of its public key. The whole
 * public key would let anyone who can write to the store encrypt an object.
 */
const labelType = "kvorum-key";
const labelLength = 16;

export interface Key {
  /** The public key, `age1…`. */
  readonly recipient: string;
  readonly privateKey: PrivateKey;
}

export function isEncrypted(start: Uint8Array): boolean {
  return versionLine.equals(start.subarray(0, versionLine.length));
}

/** @param what - the archive or the file */
export function missingKeyError(what: string): KeyError {
  return new KeyError(`${what} is encrypted: pass its key with --encryption-key-file`);
}

/** The keys of a key file. The last one encrypts, and all of them decrypt (R96). */
export class Keyring {
  /** The public key to which everything is encrypted. */
  readonly recipient: string;
  /** The public keys of the keys that have decrypted something. */
  readonly used: Set<string> = new Set();
  readonly #file: string;
  readonly #keys: readonly Key[];
  #encrypter: Promise<Encrypter> | undefined;

  /**
   * @param file - the name for messages
   * @param keys - at least one
   */
  constructor(file: string, keys: readonly Key[]) {
    this.#file = file;
    this.#keys = keys;
    this.recipient = keys.at(-1)?.recipient ?? "";
  }

  async encrypt(bytes: Uint8Array): Promise<Uint8Array> {
    this.#encrypter ??= encrypterTo(this.recipient);
    return (await this.#encrypter).encrypt(bytes);
  }

  /** If `chunks` throws, the output lacks its last chunk, so that no reader takes it for complete. */
  async *encryptStream(chunks: Chunks): Chunks {
    this.#encrypter ??= encrypterTo(this.recipient);
    yield* await (await this.#encrypter).encrypt(ReadableStream.from(chunks));
  }

  /**
   * @param name - for messages
   * @throws KeyError or CiphertextError
   */
  async decrypt(name: string, bytes: Uint8Array): Promise<Uint8Array> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of decryptFile(await this.#fileKeyOf(name, bytes), [bytes])) chunks.push(chunk);
    return Buffer.concat(chunks);
  }

  /** @throws as `decrypt` does, or the error of `chunks` */
  decryptStream(name: string, chunks: Chunks): Chunks {
    return withStart(chunks, headerBytesMax, async (start, whole) =>
      decryptFile(await this.#fileKeyOf(name, start), whole),
    );
  }

  /**
   * Tries the newest key first. To X25519, a damaged stanza looks like one for another key, so a file is
   * damaged if the key that its label names does not open it (R96).
   */
  async #fileKeyOf(name: string, start: Uint8Array): Promise<Uint8Array> {
    let label: string | undefined;
    let named: readonly Key[] = [];
    for (const key of this.#keys.toReversed()) {
      if (named.length > 0 && !named.includes(key)) continue;
      const unwrapped = await key.privateKey.unwrap(start);
      if ("fileKey" in unwrapped) {
        this.used.add(key.recipient);
        return unwrapped.fileKey;
      }
      label = unwrapped.stanzas.find(({ args }) => args[0] === labelType)?.args[1];
      named = this.#keys.filter(({ recipient }) => labelOf(recipient) === label);
    }
    if (named.length > 0) throw new CiphertextError();
    const needed = label === undefined ? "its key" : `the key whose public key starts with ${labelOf(label)}`;
    throw new KeyError(`no key in ${this.#file} decrypts ${name}: add ${needed}`);
  }
}

function labelOf(recipient: string): string {
  return recipient.slice(0, labelLength);
}

async function encrypterTo(recipient: string): Promise<Encrypter> {
  const age = await import("age-encryption");
  const encrypter = new age.Encrypter();
  encrypter.addRecipient(recipient);
  const label = new age.Stanza([labelType, labelOf(recipient)], new Uint8Array(0));
  encrypter.addRecipient({ wrapFileKey: () => [label] });
  return encrypter;
}
