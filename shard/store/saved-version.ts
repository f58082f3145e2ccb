/**
 * A version that a reader has found, in either of its two places. It decodes on demand, because a listing
 * passes most versions by their time.
 * @module
 */
import { type LogRecord, withVersion } from "./log-blocks.ts";
import type { LogReader } from "./log-reader.ts";
import { keyOfSaved, timeOfSaved } from "./past-rows.ts";
import type { RowWriter } from "./state-rows.ts";
import { decodeVersion, encodeVersion, type Version, withoutPrevious } from "./versions.ts";

export interface SavedVersion {
  /** The commit time. */
  readonly micros: number;
  /** Encoded. */
  readonly key: Uint8Array;
  /** @throws ProtocolError */
  decode(): Version;
  erase(tx: RowWriter): void;
  /** Erases the row that the change replaced, and keeps the change. */
  erasePrevious(tx: RowWriter): void;
}

export class KeyedVersion implements SavedVersion {
  readonly micros: number;
  readonly row: Uint8Array;
  readonly #value: Uint8Array;
  #key: Uint8Array | undefined;

  constructor(row: Uint8Array, value: Uint8Array) {
    this.micros = timeOfSaved(row);
    this.row = row;
    this.#value = value;
  }

  /** @throws ProtocolError */
  get key(): Uint8Array {
    this.#key ??= keyOfSaved(this.row);
    return this.#key;
  }

  get bytes(): number {
    return this.row.length + this.#value.length;
  }

  decode(): Version {
    return decodeVersion(this.#value);
  }

  erase(tx: RowWriter): void {
    tx.delete("meta", this.row);
  }

  erasePrevious(tx: RowWriter): void {
    tx.put("meta", this.row, encodeVersion(withoutPrevious(this.decode())));
  }
}

/** Its erasure reaches the batch when the log's reader writes its blocks. */
export class LoggedVersion implements SavedVersion {
  readonly micros: number;
  readonly key: Uint8Array;
  readonly #record: LogRecord;
  readonly #reader: LogReader;
  #version: Version | undefined;

  constructor(key: Uint8Array, record: LogRecord, reader: LogReader) {
    this.micros = record.micros;
    this.key = key;
    this.#record = record;
    this.#reader = reader;
  }

  decode(): Version {
    this.#version ??= decodeVersion(this.#record.value);
    return this.#version;
  }

  erase(): void {
    this.#reader.replace(this.#record);
  }

  erasePrevious(): void {
    this.#reader.replace(this.#record, withVersion(this.#record, withoutPrevious(this.decode())));
  }
}
