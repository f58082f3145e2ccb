import { createHash } from "node:crypto";
import { isName, type Partition } from "#proto";
import { asDocument, type Document, documentsOf, plainText, shardBoundText } from "#proto/responses";
import { plural } from "#runtime";
import type { TextLine } from "#runtime/text";
import { BackupError } from "../base/errors.ts";
import { type Configuration, isConfiguration } from "./configuration.ts";
import { InvalidRow, parseRow, type Row } from "./rows.ts";

/**
 * The backup format. A backup is a sequence of parts, each a snapshot of one shard as `/v1/backup` returns
 * it: a header line, one line per key, and a trailer with the key count and the SHA-256 of the preceding
 * lines. A final line marks the backup as complete. In a stream, a line withdraws the parts of a keyspace
 * that was deleted before its last one.
 * @module
 */

/** The first line of a part. */
export interface PartHead {
  readonly keyspace: string;
  readonly partition: Partition;
  /**
   * The keyspace's shape, which earlier releases did not record. `replicas` only if it overrides the
   * cluster's setting.
   */
  readonly slots?: number;
  readonly shards?: number;
  readonly replicas?: number;
  /** The keyspace's tier; absent for `warm`. */
  readonly tier?: "cold" | "auto";
  /** The length of the key history; absent if there is none. */
  readonly history_ms?: number;
  readonly start: string;
  /** The start of the next part; empty in the keyspace's last part. */
  readonly end: string;
  /**
   * Identifies the keyspace's history. It changes with a recovery, another cluster or a re-created keyspace.
   * Earlier releases omit it.
   */
  readonly origin?: number;
  readonly revision: number;
  readonly at: string;
}

export type PartLine =
  | { readonly kind: "head"; readonly head: PartHead }
  | { readonly kind: "item"; readonly row: Row; readonly revision: number }
  /** The trailer: the part is complete and its checksum matches. */
  | { readonly kind: "end"; readonly keys: number }
  /** The preceding parts of this keyspace do not belong to the backup. */
  | { readonly kind: "withdrawn"; readonly keyspace: string }
  /** The last line of a complete backup. */
  | {
      readonly kind: "complete";
      readonly parts: number;
      /** The keyspaces that were deleted while the backup ran, and that it lacks. */
      readonly omitted: readonly string[];
      /** All parts show one point in time. */
      readonly isConsistent: boolean;
      /** The cluster's configuration, which earlier releases omit. */
      readonly configuration: Configuration | undefined;
    };

/** The last line of a backup has this checksum of its configuration, as each part has one of its rows. */
export function checksumOf(configuration: unknown): string {
  return createHash("sha256").update(JSON.stringify(configuration)).digest("hex");
}

export function omissionText(keyspace: string): string {
  return `the backup omits keyspace ${keyspace}, which was deleted while the backup ran`;
}

/** Rows are hashed in runs of this many characters, because a call costs more than the hash of a row. */
const hashedLength = 2 ** 15;

/** Parses and validates the lines of consecutive parts. */
export class PartReader {
  #hash = createHash("sha256");
  #unhashed = "";
  #head: PartHead | undefined;
  #keys = 0;
  #number: number | undefined;
  readonly #file: string;

  /** @param file - the name for error messages */
  constructor(file: string) {
    this.#file = file;
  }

  /** @throws BackupError if the line is invalid or the checksum does not match */
  take({ number, text }: TextLine): PartLine {
    this.#number = number;
    const fields = documentIn(text);
    if (fields === undefined) throw this.#damaged("the line is not JSON, or is cut short");
    if (this.#head === undefined) {
      const { complete, parts, omitted = [], withdrawn } = fields;
      if (typeof withdrawn === "string") return { kind: "withdrawn", keyspace: withdrawn };
      if (typeof complete === "boolean") {
        if (typeof parts !== "number") throw this.#damaged("the number of parts is invalid");
        if (!Array.isArray(omitted) || !omitted.every((name) => typeof name === "string" && isName(name)))
          throw this.#damaged("the list of omitted keyspaces is invalid");
        const isConsistent = documentsOf(fields["keyspaces"]).every(({ consistent }) => consistent === true);
        return {
          kind: "complete",
          parts,
          omitted,
          isConsistent,
          configuration: this.#configurationIn(fields),
        };
      }
      if (fields["key"] !== undefined)
        throw this.#damaged("a key precedes the header; for an export, use kvorum import");
      if (fields["backup"] !== 1) throw this.#damaged("this is not a backup, or one of a newer version");
      if (!isHead(fields)) throw this.#damaged("the header is invalid");
      this.#head = fields;
      this.#keys = 0;
      this.#hash = createHash("sha256").update(`${text}\n`);
      return { kind: "head", head: fields };
    }
    if (fields["key"] !== undefined) {
      const row = parseRow(fields);
      if (row instanceof InvalidRow) throw this.#damaged(row.message);
      this.#unhashed += `${text}\n`;
      if (this.#unhashed.length >= hashedLength) this.#updateHash();
      this.#keys += 1;
      return { kind: "item", row, revision: Number(fields["revision"]) };
    }
    const { sha256, keys, error } = fields;
    if (error !== undefined) throw this.#damaged(plainText(asDocument(error)["detail"]), "was interrupted");
    this.#updateHash();
    if (keys !== this.#keys || sha256 !== this.#hash.digest("hex"))
      throw this.#damaged("its checksum does not match");
    this.#head = undefined;
    return { kind: "end", keys: this.#keys };
  }

  /**
   * Counts and hashes rows without parsing them, for a caller that only stores what the cluster has sent.
   * @param bytes - the same lines, each with its line feed
   * @returns false, without any effect, unless all lines are rows
   */
  skipRows(lines: readonly string[], bytes: Uint8Array): boolean {
    if (this.#head === undefined || !lines.every((line) => /^\{"key":/.test(line))) return false;
    this.#updateHash();
    this.#hash.update(bytes);
    this.#keys += lines.length;
    this.#number = (this.#number ?? 0) + lines.length;
    return true;
  }

  /**
   * Call at the end of the input.
   * @throws BackupError if the last part is incomplete
   */
  end(): void {
    if (this.#head !== undefined) throw this.#damaged("it is cut short");
  }

  #updateHash(): void {
    this.#hash.update(this.#unhashed);
    this.#unhashed = "";
  }

  #configurationIn({ configuration, configuration_sha256: sha256 }: Document): Configuration | undefined {
    if (configuration === undefined && sha256 === undefined) return undefined;
    if (isConfiguration(configuration) && sha256 === checksumOf(configuration)) return configuration;
    throw this.#damaged("the checksum of its configuration does not match");
  }

  #damaged(why: string, state = "is damaged"): BackupError {
    const which = this.#head === undefined ? "" : ` in ${partText(this.#head, this.#head.start)}`;
    const place = this.#number === undefined ? this.#file : `${this.#file}, line ${this.#number}`;
    return new BackupError("failed", `${place}: the backup ${state}${which}: ${why}`);
  }
}

function isHead(fields: Document): fields is Document & PartHead {
  const { keyspace, partition, start, end, slots, shards, replicas, tier, history_ms: historyMs } = fields;
  return (
    typeof keyspace === "string" &&
    isName(keyspace) &&
    (partition === "hash" || partition === "range") &&
    (tier === undefined || tier === "cold" || tier === "auto") &&
    [start, end].every((bound) => typeof bound === "string" && /^(?:[\da-f]{2})*$/.test(bound)) &&
    [slots, shards, replicas, historyMs].every((count) => count === undefined || Number.isSafeInteger(count))
  );
}

function documentIn(line: string): Document | undefined {
  try {
    return asDocument(JSON.parse(line));
  } catch {
    return undefined;
  }
}

/** Checks that the parts cover one keyspace after another without a gap. */
export class PartOrder {
  #last: PartHead | undefined;
  #parts = 0;
  /** The number of parts before the last keyspace. */
  #earlierParts = 0;

  /**
   * @param file - the part's own file, if it has one
   * @throws BackupError if a part is missing before it
   */
  add(head: PartHead, file?: string): void {
    const previous = this.#last === undefined || this.#last.end === "" ? { ...head, end: "" } : this.#last;
    if (head.start !== previous.end || head.keyspace !== previous.keyspace)
      throw missingAfter(previous, file);
    if (head.start === "") this.#earlierParts = this.#parts;
    this.#last = head;
    this.#parts += 1;
  }

  /**
   * Forgets the parts of the last keyspace.
   * @throws BackupError unless that is `keyspace`, and is incomplete
   */
  withdraw(keyspace: string): void {
    if (this.#last?.keyspace !== keyspace || this.#last.end === "")
      throw new BackupError("failed", "the backup is damaged: it withdraws parts that it does not have");
    this.#last = undefined;
    this.#parts = this.#earlierParts;
  }

  /**
   * @param parts - the expected number of parts
   * @throws BackupError
   */
  end(parts: number): void {
    if (this.#last !== undefined && this.#last.end !== "") throw missingAfter(this.#last);
    if (parts !== this.#parts)
      throw new BackupError(
        "failed",
        `the backup is damaged: expected ${plural(parts, "part")}, found ${this.#parts}`,
      );
  }
}

function partText({ keyspace, partition }: PartHead, start: string): string {
  return `the part of ${keyspace} from ${shardBoundText(start, partition) || "its beginning"}`;
}

function missingAfter(previous: PartHead, nextFile?: string): BackupError {
  const what = `${partText(previous, previous.end)} is missing`;
  const place = nextFile === undefined ? "" : ` before ${nextFile}`;
  return new BackupError("failed", `the backup is damaged: ${what}${place}`);
}
