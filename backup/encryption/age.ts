/**
 * Decrypts age files (https://age-encryption.org/v1) through `age-encryption`. The library throws plain
 * errors, so this module separates three causes by where they arise: another key, damage, and an input that
 * cannot be read (R96). The library is loaded on first use.
 * @module
 */
import type { Decrypter, Identity, Stanza } from "age-encryption";
import type { Chunks } from "./chunks.ts";

export const versionLine: Buffer = Buffer.from("age-encryption.org/v1\n");
/** A longer header counts as damage. The library itself has no limit. */
export const headerBytesMax: number = 2 ** 16;

/** The bytes are not what was encrypted. */
export class CiphertextError extends Error {
  constructor() {
    super("it is cut short or altered");
  }
}

/** The header is well-formed, but none of its stanzas is for the keys that were tried. */
class NoMatch extends Error {
  readonly stanzas: readonly Stanza[];

  constructor(stanzas: readonly Stanza[]) {
    super("no key matches");
    this.stanzas = stanzas;
  }
}

/** The library tries identities in order, so it reaches this last one only if no key matches. */
const lastIdentity: Identity = {
  unwrapFileKey: (stanzas) => Promise.reject(new NoMatch(stanzas)),
};

/** The key of a file's payload, or else the stanzas of a header that is for other keys. */
type Unwrapped = { readonly fileKey: Uint8Array } | { readonly stanzas: readonly Stanza[] };

/** An X25519 private key. */
export class PrivateKey {
  readonly #secret: string;
  #decrypter: Promise<Decrypter> | undefined;

  /** @param secret - a valid `AGE-SECRET-KEY-1…` */
  constructor(secret: string) {
    this.#secret = secret;
  }

  /**
   * @param start - the start of a file, with its whole header
   * @throws CiphertextError
   */
  async unwrap(start: Uint8Array): Promise<Unwrapped> {
    this.#decrypter ??= decrypterOf(this.#secret, lastIdentity);
    const decrypter = await this.#decrypter;
    try {
      return { fileKey: await decrypter.decryptHeader(start.subarray(0, headerBytesMax)) };
    } catch (error) {
      // The format requires a stanza, so a header without any is not one for another key.
      if (error instanceof NoMatch && error.stanzas.length > 0) return { stanzas: error.stanzas };
      throw new CiphertextError();
    }
  }
}

/**
 * Decrypts a whole file, and yields only bytes that are authenticated.
 * @throws CiphertextError, or the error of `file`
 */
export async function* decryptFile(fileKey: Uint8Array, file: Chunks | readonly Uint8Array[]): Chunks {
  const decrypter = await decrypterOf({ unwrapFileKey: () => fileKey });
  let inputError: unknown;
  async function* input(): Chunks {
    try {
      yield* file;
    } catch (error) {
      inputError = error;
      throw error;
    }
  }
  try {
    yield* await decrypter.decrypt(ReadableStream.from(input()));
  } catch {
    throw inputError ?? new CiphertextError();
  }
}

async function decrypterOf(...identities: readonly (string | Identity)[]): Promise<Decrypter> {
  const age = await import("age-encryption");
  const decrypter = new age.Decrypter();
  for (const identity of identities) decrypter.addIdentity(identity);
  return decrypter;
}
