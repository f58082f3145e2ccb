/** Requests as byte templates that are built once and then patched in place. @module */
import type { Random } from "#runtime";

export type System = "kvorum" | "etcd";
/** etcd receives only PUTs, which write the keys that its client then uses. */
export type RequestKind = "put" | "get" | "scan" | "long-scan";

export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** The keyspace and token for Kvorum. The default is the keyspace `default`, without a token. */
export interface Access {
  readonly keyspace?: string;
  readonly token?: string | undefined;
}

/**
 * Keys are `bench/` plus seven digits, so all have the same length, also in base64. The higher numbers are
 * for inserts.
 */
export const keysMax = 9_000_000;
/** A scan's limit is drawn uniformly from 1 to this. */
export const scanRowsMax = 100;
/** The limit of a long scan. */
export const longScanRows = 1_000;
/** Enough distinct values that compression on disk gains nothing. */
const valueCount = 1024;

/** All keys and values of a run, encoded for one system's requests. */
export class Corpus {
  readonly keyLength: number;
  readonly valueLength: number;
  readonly valueCount: number = valueCount;
  readonly #keys: Buffer;
  readonly #values: Buffer;

  constructor(system: System, keys: readonly string[], valueBytes: number, random: Random) {
    const encode = (bytes: Buffer): Buffer =>
      system === "etcd" ? Buffer.from(bytes.toString("base64")) : bytes;
    const value = (): Buffer => encode(Buffer.from(random.hex(valueBytes), "hex"));
    this.#keys = Buffer.concat(keys.map((name) => encode(Buffer.from(name))));
    this.#values = Buffer.concat(Array.from({ length: valueCount }, value));
    this.keyLength = this.#keys.length / keys.length;
    this.valueLength = this.#values.length / valueCount;
  }

  copyKey(key: number, target: Buffer, at: number): void {
    this.#keys.copy(target, at, key * this.keyLength, (key + 1) * this.keyLength);
  }

  copyValue(value: number, target: Buffer, at: number): void {
    this.#values.copy(target, at, value * this.valueLength, (value + 1) * this.valueLength);
  }
}

export function keyName(at: number): string {
  return `bench/${String(at).padStart(7, "0")}`;
}

/**
 * The requests of one connection. `fill` always returns the same buffer, so only one request may be in
 * flight.
 */
export class RequestTemplate {
  readonly #corpus: Corpus;
  readonly #bytes: Buffer;
  readonly #keyAt: number;
  /** Negative if the request has no value. */
  readonly #valueAt: number;
  readonly #rowsAt: number;

  constructor(
    system: System,
    kind: RequestKind,
    { host, port }: HostPort,
    corpus: Corpus,
    access: Access = {},
  ) {
    this.#corpus = corpus;
    // Placeholders, made of characters that occur nowhere else in a request.
    const [key, value] = ["\x01".repeat(corpus.keyLength), "\x02".repeat(corpus.valueLength)];
    const at = `Host: ${host}:${port}\r\n`;
    const text = system === "etcd" ? etcdPut(at, key, value) : kvorumRequest(kind, at, key, value, access);
    this.#bytes = Buffer.from(text, "latin1");
    this.#keyAt = text.indexOf(key);
    this.#valueAt = text.indexOf(value);
    this.#rowsAt = text.indexOf(rowsPlaceholder);
  }

  /** @param number - selects the value, or the scan's limit */
  fill(key: number, number: number): Buffer {
    this.#corpus.copyKey(key, this.#bytes, this.#keyAt);
    if (this.#valueAt >= 0) this.#corpus.copyValue(number, this.#bytes, this.#valueAt);
    if (this.#rowsAt >= 0) {
      const rows = String(1 + (number % scanRowsMax)).padStart(rowsPlaceholder.length, "0");
      this.#bytes.write(rows, this.#rowsAt, "latin1");
    }
    return this.#bytes;
  }
}

/** The placeholder for a three-digit limit. */
const rowsPlaceholder = "\x03\x03\x03";

function kvorumRequest(
  kind: RequestKind,
  host: string,
  key: string,
  value: string,
  { keyspace, token }: Access,
): string {
  const path = keyspace === undefined ? "/v1" : `/v1/ks/${keyspace}`;
  const head = token === undefined ? host : `${host}Authorization: Bearer ${token}\r\n`;
  if (kind === "scan")
    return `GET ${path}/scan?start=${key}&limit=${rowsPlaceholder} HTTP/1.1\r\n${head}\r\n`;
  if (kind === "long-scan")
    return `GET ${path}/scan?start=${key}&limit=${longScanRows} HTTP/1.1\r\n${head}\r\n`;
  if (kind === "put")
    return `PUT ${path}/kv/${key} HTTP/1.1\r\n${head}Content-Length: ${value.length}\r\n\r\n${value}`;
  return `GET ${path}/kv/${key} HTTP/1.1\r\n${head}\r\n`;
}

function etcdPut(host: string, key: string, value: string): string {
  const body = `{"key":"${key}","value":"${value}"}`;
  const headers = `${host}Content-Type: application/json\r\nContent-Length: ${body.length}\r\n`;
  return `POST /v3/kv/put HTTP/1.1\r\n${headers}\r\n${body}`;
}

/**
 * Whether the response is a success and contains any requested value. A fast error must not count as a
 * result.
 */
export function isSuccess(kind: RequestKind, status: number, bytes: number, value: number): boolean {
  if (status !== 200) return false;
  if (kind === "put") return bytes > 0;
  return kind === "get" ? bytes === value : bytes > value;
}
