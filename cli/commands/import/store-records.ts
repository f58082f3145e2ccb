/** Decodes plain records, and those of the commands and HTTP APIs of Consul and etcd. @module */
import { type JsonBytes, jsonBytesOf, type Timers } from "#backup";
import { consulContentType, consulFlagsMax, consulKeyspace } from "#proto";
import type { Document } from "../../api/documents.ts";
import type { Format } from "./flags.ts";
import { plainRowOf } from "./plain-record.ts";
import { type Notes, type NumberedRow, type Position, unknownFields } from "./source.ts";

/** The keys without a value that an export of etcd may start with. */
const valuelessMax = 10_000;

const consulFields = "Key Value Flags Session Namespace Partition LockIndex CreateIndex ModifyIndex".split(
  " ",
);
/** The fields that each store prints. Consul's command spells them in lower case, unlike its API. */
const storeFields = {
  consul: [...consulFields, "key", "value", "flags", "session", "namespace", "partition"],
  etcd: ["key", "value", "lease", "version", "create_revision", "mod_revision"],
};

/** The store whose metadata a record has. These fields show that it is in base64; its value never does. */
export function storeOf(record: Document): "consul" | "etcd" | undefined {
  if ("mod_revision" in record || "create_revision" in record) return "etcd";
  const flags = record["flags"] ?? record["Flags"];
  const isNumeric = typeof flags === "number" || typeof flags === "bigint";
  return isNumeric || (typeof flags === "string" && /^\d+$/.test(flags)) ? "consul" : undefined;
}

export interface RecordOptions {
  /** Undefined: each record shows its store. */
  readonly format: Format | undefined;
  /** Whether the user has chosen a keyspace. */
  readonly hasKeyspace: boolean;
  readonly skippedFields: readonly string[];
}

/**
 * Turns records into rows. A key that belongs to a lease or a session cannot be imported: its owner cannot
 * renew or end it here, so a lock or a registration would stay forever. Every method throws TextError.
 */
export class RecordDecoder {
  readonly #position: Position;
  readonly #options: RecordOptions;
  readonly #notes: Notes;
  readonly #clock: Timers;
  /** Whether the file has plain records, which its first record shows. */
  #isPlain: boolean | undefined;
  /** The partition and the namespace of the first Consul record. */
  #namespace: string | undefined;
  /**
   * etcd omits an empty value, and `--keys-only` omits all values. Rows wait here until a value rules out
   * the latter, so that `--stream` erases no value either. Undefined from then on.
   */
  #valueless: NumberedRow[] | undefined = [];

  constructor(position: Position, options: RecordOptions, clock: Timers, notes: Notes) {
    this.#clock = clock;
    this.#position = position;
    this.#options = options;
    this.#notes = notes;
  }

  /** Whether `decode` may need the text of the next record. */
  get needsText(): boolean {
    return this.#isPlain !== false;
  }

  /**
   * @param text - the record's JSON
   * @param isListed - the record is an item of an array
   * @returns the rows that can be written now
   */
  decode(record: Document, text: string, isListed: boolean): readonly NumberedRow[] {
    const shown = storeOf(record);
    const { format, skippedFields } = this.#options;
    const store = format ?? shown;
    this.#isPlain ??= store === undefined || store === "kvorum";
    if (this.#isPlain && (store === undefined || store === "kvorum"))
      return this.#plain(record, text, isListed);
    if (this.#isPlain || store === undefined)
      throw this.#position.error(
        "only some records have the fields of Consul or etcd: pass --format consul, etcd or kvorum",
      );
    if (shown !== undefined && shown !== store)
      throw this.#position.error(`has the fields of --format ${shown}, not of --format ${store}`);
    const rows = store === "consul" ? this.#consul(record) : this.#etcd(record);
    const unknown = unknownFields(record, storeFields[store === "consul" ? store : "etcd"], skippedFields);
    if (unknown !== undefined) throw this.#position.error(unknown);
    return rows;
  }

  /** Checks the end of the file. */
  end(): void {
    if (this.#valueless?.length) throw this.#keysOnly();
  }

  #plain(record: Document, text: string, isListed: boolean): readonly NumberedRow[] {
    const row = plainRowOf(record, text, this.#options.skippedFields, this.#clock, isListed ? ".[] | " : "");
    if (typeof row === "string") throw this.#position.error(row);
    return [{ number: this.#position.number, row }];
  }

  #consul(record: Document): readonly NumberedRow[] {
    const field = (name: string): unknown => (name in record ? record[name] : record[name.toLowerCase()]);
    this.#enterNamespace(
      JSON.stringify(
        [field("Partition"), field("Namespace")].map((name) => (typeof name === "string" ? name : "default")),
      ),
    );
    const flags = field("Flags") ?? 0;
    const isInteger = typeof flags === "bigint" || (typeof flags === "number" && Number.isSafeInteger(flags));
    if (!isInteger || flags < 0 || flags > consulFlagsMax)
      throw this.#position.error(`"flags" must be an integer from 0 to ${consulFlagsMax}`);
    if (field("Session")) {
      this.#notes.cannotImport("locked", String(field("Key")));
      return [];
    }
    const encoded = field("Value");
    const value = encoded === null ? "" : this.#bytes("value", encoded);
    return [this.#position.row({ key: field("Key"), value, content_type: consulContentType(BigInt(flags)) })];
  }

  #enterNamespace(namespace: string): void {
    if (this.#namespace === undefined && !this.#options.hasKeyspace)
      this.#notes.warn(
        `the keys go to the keyspace default; for Consul's clients to see them, pass --keyspace ${consulKeyspace}`,
      );
    this.#namespace ??= namespace;
    if (namespace !== this.#namespace)
      throw this.#position.error(
        "starts a second Consul namespace or partition, whose keys could collide: export each one separately",
      );
  }

  #etcd({ key, value, lease = 0 }: Document): readonly NumberedRow[] {
    const row = this.#position.row({
      key: this.#bytes("key", key),
      value: this.#bytes("value", value ?? ""),
    });
    // The HTTP gateway quotes its integers.
    const isLeased = lease !== 0 && lease !== "0" && lease !== null;
    if (isLeased) this.#notes.cannotImport("leased", row.row.key);
    const rows = isLeased ? [] : [row];
    const waiting = this.#valueless;
    if (waiting === undefined) return rows;
    waiting.push(...rows);
    if (typeof value === "string") {
      this.#valueless = undefined;
      return waiting;
    }
    if (waiting.length > valuelessMax) throw this.#keysOnly();
    return [];
  }

  #keysOnly(): Error {
    return this.#position.error(
      `this key and those after it have no value: run etcdctl get without --keys-only, or confirm empty values with jq '.kvs[].value //= ""'`,
      1,
    );
  }

  #bytes(name: string, text: unknown): JsonBytes {
    // Node decodes any text, so only the round trip shows that it was base64.
    const bytes = Buffer.from(String(text), "base64");
    if (bytes.toString("base64") === text) return jsonBytesOf(bytes);
    throw this.#position.error(
      `"${name}" is ${text === undefined ? "missing" : "not base64"}: import the export unchanged`,
    );
  }
}
