/**
 * Decrypts files of the age format (https://age-encryption.org/v1) that have an X25519 recipient. The library
 * that encrypts them has its ciphers in JavaScript, which would slow a restore, and its errors do not tell a
 * wrong key from damage (ADR 77).
 * @module
 */
import {
  createDecipheriv,
  createHmac,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  type KeyObject,
  timingSafeEqual,
} from "node:crypto";

export const versionLine: Buffer = Buffer.from("age-encryption.org/v1\n");
const headerBytesMax = 2 ** 16;
const keyBytes = 32;
const fileKeyBytes = 16;
const nonceBytes = 16;
const tagBytes = 16;
const sealedChunkBytes = 2 ** 16 + tagBytes;
/** The DER encoding of an X25519 private key, up to the key's own bytes. */
const pkcs8Prefix = Buffer.from("302e020100300506032b656e04220420", "hex");

/** The bytes are not what was encrypted. */
export class CiphertextError extends Error {
  constructor() {
    super("it is cut short or altered");
  }
}

/** One entry of a header: the file's key for one recipient, or anything that a reader may ignore. */
export interface Stanza {
  readonly args: readonly string[];
  readonly body: Buffer;
}

/** An X25519 private key. */
export class Identity {
  readonly #privateKey: KeyObject;
  readonly #publicKey: Buffer;

  constructor(secret: Uint8Array) {
    const key = Buffer.concat([pkcs8Prefix, secret]);
    this.#privateKey = createPrivateKey({ key, format: "der", type: "pkcs8" });
    const { x = "" } = createPublicKey(this.#privateKey).export({ format: "jwk" });
    this.#publicKey = Buffer.from(x, "base64url");
  }

  /** @returns the file's key, or undefined if no stanza is for this identity */
  unwrap(stanzas: readonly Stanza[]): Buffer | undefined {
    for (const { args, body } of stanzas) {
      const [type, shareText = ""] = args;
      if (type !== "X25519") continue;
      const share = Buffer.from(shareText, "base64");
      if (args.length !== 2 || share.length !== keyBytes || body.length !== fileKeyBytes + tagBytes)
        throw new CiphertextError();
      const salt = Buffer.concat([share, this.#publicKey]);
      const key = hkdf(this.#sharedSecret(share), salt, "age-encryption.org/v1/X25519");
      const fileKey = open(key, Buffer.alloc(12), body);
      if (fileKey !== undefined) return fileKey;
    }
    return undefined;
  }

  #sharedSecret(share: Buffer): Buffer {
    const key = { kty: "OKP", crv: "X25519", x: share.toString("base64url") };
    try {
      const publicKey = createPublicKey({ key, format: "jwk" });
      return diffieHellman({ privateKey: this.#privateKey, publicKey });
    } catch {
      // OpenSSL rejects a point of low order, as the format requires.
      throw new CiphertextError();
    }
  }
}

/** Decrypts one file, and returns only bytes that are authenticated. Its methods throw CiphertextError. */
export class Decryption {
  readonly #fileKeyOf: (stanzas: readonly Stanza[]) => Buffer;
  #pending: Buffer = Buffer.alloc(0);
  #payloadKey: Buffer | undefined;
  #chunks = 0;

  constructor(fileKeyOf: (stanzas: readonly Stanza[]) => Buffer) {
    this.#fileKeyOf = fileKeyOf;
  }

  push(bytes: Uint8Array): readonly Buffer[] {
    this.#pending = Buffer.concat([this.#pending, bytes]);
    if (this.#payloadKey === undefined && this.#pending.length < headerBytesMax) return [];
    this.#payloadKey ??= this.#takeHeader();
    const chunks: Buffer[] = [];
    // A full chunk may be the last one, which is known only after the next byte or the end.
    while (this.#pending.length > sealedChunkBytes) chunks.push(this.#takeChunk(this.#payloadKey, false));
    return chunks;
  }

  end(): Buffer {
    this.#payloadKey ??= this.#takeHeader();
    return this.#takeChunk(this.#payloadKey, true);
  }

  /** @returns the key of the payload */
  #takeHeader(): Buffer {
    const bytes = this.#pending;
    const macLine = bytes.subarray(0, headerBytesMax).indexOf("\n--- ") + 1;
    const end = bytes.indexOf("\n", macLine) + 1;
    if (macLine === 0 || end === 0) throw new CiphertextError();
    const fileKey = this.#fileKeyOf(stanzasOf(bytes.toString("latin1", versionLine.length, macLine)));
    const macKey = hkdf(fileKey, Buffer.alloc(0), "header");
    const covered = bytes.subarray(0, macLine + "---".length);
    const mac = createHmac("sha256", macKey).update(covered).digest("base64");
    const expected = Buffer.from(`--- ${mac.replace("=", "")}\n`);
    const found = bytes.subarray(macLine, end);
    if (found.length !== expected.length || !timingSafeEqual(found, expected)) throw new CiphertextError();
    this.#pending = bytes.subarray(end + nonceBytes);
    return hkdf(fileKey, bytes.subarray(end, end + nonceBytes), "payload");
  }

  /** The nonce has the chunk's number and marks the last one, so that no chunk can be moved or dropped. */
  #takeChunk(key: Buffer, isLast: boolean): Buffer {
    const nonce = Buffer.alloc(12);
    nonce.writeUIntBE(this.#chunks, 5, 6);
    nonce.writeUInt8(Number(isLast), 11);
    const chunk = open(key, nonce, this.#pending.subarray(0, sealedChunkBytes));
    if (chunk === undefined || (chunk.length === 0 && this.#chunks > 0)) throw new CiphertextError();
    this.#pending = this.#pending.subarray(sealedChunkBytes);
    this.#chunks += 1;
    return chunk;
  }
}

/** `->` with the arguments, and base64 in lines of 64 characters, of which the last is shorter. */
const stanzaPattern = /-> ([!-~]+(?: [!-~]+)*)\n((?:[\dA-Za-z+/]{64}\n)*[\dA-Za-z+/]{0,63}\n)/gy;

function stanzasOf(text: string): readonly Stanza[] {
  const matches = [...text.matchAll(stanzaPattern)];
  const matchedLength = matches.reduce((sum, [whole]) => sum + whole.length, 0);
  if (matches.length === 0 || matchedLength !== text.length) throw new CiphertextError();
  return matches.map(([, args = "", body = ""]) => ({
    args: args.split(" "),
    body: Buffer.from(body, "base64"),
  }));
}

/** HKDF-SHA-256 (RFC 5869) for one block of output. */
function hkdf(secret: Buffer, salt: Buffer, label: string): Buffer {
  const extracted = createHmac("sha256", salt).update(secret).digest();
  return createHmac("sha256", extracted).update(`${label}\x01`).digest();
}

/** @returns undefined if the tag does not match */
function open(key: Buffer, nonce: Buffer, sealed: Buffer): Buffer | undefined {
  if (sealed.length < tagBytes) return undefined;
  const decipher = createDecipheriv("chacha20-poly1305", key, nonce, { authTagLength: tagBytes });
  decipher.setAuthTag(sealed.subarray(-tagBytes));
  const plain = decipher.update(sealed.subarray(0, -tagBytes));
  try {
    decipher.final();
    return plain;
  } catch {
    return undefined;
  }
}
