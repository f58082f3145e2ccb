import {
  documentOf,
  isCount,
  markerName,
  notEncrypted,
  segmentNumberOf,
  segmentOfBase,
  textOf,
} from "../archive/objects.ts";
import type { Store } from "../base/store.ts";
import { CiphertextError } from "./age.ts";
import { isEncrypted, type Keyring, missingKeyError } from "./keyring.ts";

/** The object that marks an archive as encrypted, and has the segment from which on it is. */
export const recordName = "encryption.json";

/**
 * Encrypts and decrypts the objects of an archive, apart from its marker. Without keys it rejects an
 * encrypted archive (R96). Objects keep their names, so that archivers with and without a key still compete
 * for the same next segment (R80).
 */
export class EncryptedStore implements Store {
  readonly location: string;
  readonly #store: Store;
  readonly #keyring: Keyring | undefined;
  readonly #log: (text: string) => void;
  #loading: Promise<void> | undefined;
  /** The first segment that is known to be encrypted. No later segment or base is plain. */
  #fromSegment = Number.POSITIVE_INFINITY;
  #isRecorded = false;
  #hasPlainObjects = false;

  constructor(store: Store, keyring: Keyring | undefined, log: (text: string) => void) {
    this.location = store.location;
    this.#store = store;
    this.#keyring = keyring;
    this.#log = log;
  }

  /**
   * Damage is not thrown: the result is then bytes that `unseal` rejects, as for a plain archive.
   * @throws KeyError
   */
  async read(name: string): Promise<Uint8Array | undefined> {
    await this.#load();
    const bytes = await this.#store.read(name);
    if (bytes === undefined || name === markerName) return bytes;
    if (isEncrypted(bytes)) return this.#decrypt(name, bytes);
    const isGzip = bytes[0] === 0x1f && bytes[1] === 0x8b;
    return isGzip && !this.#acceptPlain(name) ? notEncrypted : bytes;
  }

  /** @throws KeyError */
  async create(name: string, bytes: Uint8Array): Promise<boolean> {
    await this.#load();
    if (this.#keyring === undefined) return this.#store.create(name, bytes);
    const isMarker = name === markerName;
    // A marker is created again after its loss, which may have included the record.
    if (isMarker) this.#isRecorded = false;
    if (!(await this.#store.create(name, isMarker ? bytes : await this.#keyring.encrypt(bytes))))
      return false;
    if (isMarker) this.#noteNewMarker();
    else this.#noteEncrypted(name);
    await this.#record();
    return true;
  }

  list(folder: string): Promise<readonly string[]> {
    return this.#store.list(folder);
  }

  remove(name: string): Promise<void> {
    return this.#store.remove(name);
  }

  #load(): Promise<void> {
    this.#loading ??= this.#readRecord().catch((error: unknown) => {
      this.#loading = undefined;
      throw error;
    });
    return this.#loading;
  }

  async #readRecord(): Promise<void> {
    const bytes = await this.#store.read(recordName);
    if (bytes === undefined) return;
    if (this.#keyring === undefined) throw missingKeyError(`the archive ${this.location}`);
    const { fromSegment } = documentOf(textOf(bytes));
    if (!isCount(fromSegment))
      this.#log(`warning: ${recordName} of ${this.location} is invalid, so only encrypted objects are read`);
    this.#fromSegment = isCount(fromSegment) ? fromSegment : 1;
    this.#isRecorded = true;
  }

  /**
   * The record follows the first encrypted segment, because until then an archiver without a key may take
   * that number. From then on, that archiver cannot read the end of the archive.
   */
  async #record(): Promise<void> {
    if (this.#isRecorded || this.#fromSegment === Number.POSITIVE_INFINITY) return;
    const record = { encryption: "age", fromSegment: this.#fromSegment };
    await this.#store.create(recordName, Buffer.from(`${JSON.stringify(record)}\n`));
    this.#isRecorded = true;
  }

  /** A new archive is encrypted from its start, even before it has a segment. */
  #noteNewMarker(): void {
    if (this.#fromSegment === Number.POSITIVE_INFINITY && !this.#hasPlainObjects) this.#fromSegment = 1;
  }

  #noteEncrypted(name: string): void {
    this.#fromSegment = Math.min(this.#fromSegment, segmentNumberOf(name) ?? Number.POSITIVE_INFINITY);
  }

  async #decrypt(name: string, bytes: Uint8Array): Promise<Uint8Array> {
    if (this.#keyring === undefined) throw missingKeyError(`the archive ${this.location}`);
    try {
      const plain = await this.#keyring.decrypt(`${name} of the archive ${this.location}`, bytes);
      this.#noteEncrypted(name);
      return plain;
    } catch (error) {
      if (error instanceof CiphertextError) return new Uint8Array(0);
      throw error;
    }
  }

  /** Anyone who can write to the store can forge a plain object, so none is accepted silently (R96). */
  #acceptPlain(name: string): boolean {
    if (this.#keyring === undefined) return true;
    const [, base = ""] = name.split("/");
    const segment = segmentNumberOf(name) ?? segmentOfBase(base) ?? Number.MAX_SAFE_INTEGER;
    if (segment >= this.#fromSegment) return false;
    if (!this.#hasPlainObjects) {
      const isPartly = this.#fromSegment < Number.POSITIVE_INFINITY;
      const extent = isPartly ? `before segment ${this.#fromSegment}` : "so far";
      this.#log(`warning: the archive ${this.location} is not encrypted ${extent}`);
    }
    this.#hasPlainObjects = true;
    return true;
  }
}
