/** Finds the rows of a file that have the key of an earlier row. @module */
import { hash } from "node:crypto";
import { type Environment, type JsonBytes, jsonBytesOf, type Row, Spool } from "#backup";
import { plural, TextError } from "#runtime";
import { bytesOf } from "../../output/values.ts";
import { excerpt, type Notes, type NumberedRow, placeOf, type Source } from "./source.ts";

/** Limits of the keys in memory. Further keys wait in temporary files. */
const seenKeysMax = 250_000;
const seenBytesMax = 16 * 2 ** 20;
/** The characters that wait in memory for one of the 16 files of a `SeenKeys`. */
const unflushedLengthMax = 2 ** 18;

/** What is remembered of a row. */
interface Entry {
  readonly number: number;
  /** The key's bytes as Latin-1. */
  readonly key: string;
  /** The digest of the row's other fields. */
  readonly digest: string;
}

/**
 * Marks each row that has the key of an earlier one, as far as the keys fit in memory.
 * @throws TextError if two rows with one key differ, unless the user has allowed it
 */
export async function* checkRepeats(
  source: Source,
  { temporary }: Pick<Environment, "temporary">,
  notes: Notes,
  keysMax: number = seenKeysMax,
): AsyncIterable<NumberedRow> {
  const { unit, rows } = source;
  // A scan of Redis may return a key twice, and the later value is the newer one.
  const isStrict = unit !== undefined && !notes.allows("repeats");
  let repeats = 0;
  const onRepeat = (earlier: Entry, { number, key, digest }: Entry): void => {
    repeats += 1;
    if (!isStrict || digest === earlier.digest) return;
    throw new TextError(
      placeOf(source, number),
      undefined,
      `the key "${excerpt(jsonBytesOf(Buffer.from(key, "latin1")))}" is also in ${unit} ${earlier.number}, with other contents: make the keys unique, or pass --allow repeats to keep the last ${unit} of each`,
    );
  };
  const openSpool = isStrict ? () => new Spool(temporary, ", or pass --allow repeats") : undefined;
  const seen = new SeenKeys({ keysMax, onRepeat, openSpool });
  try {
    for await (const numbered of rows) {
      const { number, row } = numbered;
      const isRepeat = await seen.add({
        number,
        key: latin1Of(row.key),
        digest: isStrict ? digestOf(row) : "",
      });
      yield isRepeat ? { ...numbered, isRepeat } : numbered;
    }
    await seen.end();
  } finally {
    await seen.clear();
  }
  if (repeats === 0 || unit === undefined) return;
  const count = `${!isStrict && seen.isFull ? "at least " : ""}${plural(repeats, `${unit} has`, `${unit}s have`)}`;
  notes.log(`${count} the key of an earlier one`);
}

function latin1Of(bytes: JsonBytes): string {
  return Buffer.from(bytesOf(bytes)).toString("latin1");
}

function digestOf({ value, contentType, ttlMs, expiresMs }: Row): string {
  const canonical = typeof value === "string" ? value : jsonBytesOf(bytesOf(value));
  return hash("sha256", JSON.stringify([canonical, contentType, ttlMs, expiresMs]), "base64");
}

interface Options {
  readonly keysMax: number;
  readonly onRepeat: (earlier: Entry, later: Entry) => void;
  /** Undefined: the keys that do not fit in memory are forgotten. */
  readonly openSpool: (() => Spool) | undefined;
}

/**
 * A set of any number of keys in bounded memory, as in a Grace hash join. Once it is full, it partitions the
 * new keys by a digit of their hash. All entries of a key go to one partition, so `end` can check each apart.
 */
class SeenKeys {
  readonly #options: Options;
  /** The digit of the hash. The keys of a partition share the digits before it. */
  readonly #digit: number;
  readonly #entries = new Map<string, Entry>();
  #keyBytes = 0;
  readonly #partitions = new Map<string, { readonly spool: Spool; unflushedLength: number }>();
  isFull = false;

  constructor(options: Options, digit = 0) {
    this.#options = options;
    this.#digit = digit;
  }

  /** @returns whether the key is known to be a repeat. `end` finds the others. */
  async add(entry: Entry): Promise<boolean> {
    const { keysMax, onRepeat, openSpool } = this.#options;
    const { number, key } = entry;
    const earlier = this.#entries.get(key);
    if (earlier !== undefined) {
      onRepeat(earlier, entry);
      return true;
    }
    this.isFull = this.#entries.size >= keysMax || this.#keyBytes >= seenBytesMax;
    if (!this.isFull) {
      this.#entries.set(key, entry);
      this.#keyBytes += key.length;
    } else if (openSpool !== undefined) {
      const name = hash("sha256", key).charAt(this.#digit);
      const partition = this.#partitions.get(name) ?? { spool: openSpool(), unflushedLength: 0 };
      this.#partitions.set(name, partition);
      const text = JSON.stringify(entry);
      await partition.spool.add([{ number, text }]);
      partition.unflushedLength += text.length;
      if (partition.unflushedLength >= unflushedLengthMax) {
        partition.unflushedLength = 0;
        await partition.spool.flush();
      }
    }
    return false;
  }

  async end(): Promise<void> {
    this.#entries.clear();
    for (const { spool } of this.#partitions.values()) {
      const keys = new SeenKeys(this.#options, this.#digit + 1);
      try {
        for await (const lines of spool.lines())
          for (const { text } of lines) await keys.add(JSON.parse(text));
        await keys.end();
      } finally {
        await keys.clear();
      }
    }
  }

  /** Frees the temporary files. */
  async clear(): Promise<void> {
    for (const { spool } of this.#partitions.values()) await spool.clear();
  }
}
