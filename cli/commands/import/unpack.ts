/** Decompresses gzip, and names the binary formats that no reader accepts. @module */
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import type { Input } from "#backup";
import { TextError } from "#runtime";
import { UsageError } from "../../args/setting.ts";

/** The bytes from which a format is detected. */
export const headBytes: number = 16 * 2 ** 10;

const viaRedis = "start redis-server on a copy of it, and run kvorum import redis://HOST:PORT";
const compressed = (program: string): string =>
  `is compressed with ${program}: pipe it through ${program} -dc`;

/** Signatures in the first bytes, read as Latin-1, with the error for each. */
const unreadable: readonly (readonly [RegExp, string])[] = [
  [/^(?:REDIS\d{4}|VALKEY\d{3})/, `is a Redis RDB file: ${viaRedis}`],
  [/^\*\d+\r\n\$\d+\r\n/, `is a Redis append-only file: ${viaRedis}`],
  [
    /^.{16}\xed\xda\f\xed/s,
    'is an etcd snapshot or another bbolt database: restore it, start etcd, and import the output of etcdctl get "" --prefix -w json',
  ],
  [
    /^meta\.json\0/,
    "is a Consul snapshot: restore it with consul snapshot restore, and import the output of consul kv export",
  ],
  [
    /^SQLite format 3\0/,
    "is an SQLite database: export a table as CSV; for Deno KV, see the migration guide",
  ],
  [/^PK\p{Cc}{2}.\0/su, "is a ZIP archive or a spreadsheet: extract it, or save it as CSV"],
  [/^\xd0\xcf.\xe0/s, "is an Excel workbook: save it as CSV"],
  [/^.{256}\0ustar/s, "is a tar archive: extract it"],
  [/^\(\xb5\/\xfd/, compressed("zstd")],
  [/^\xfd7zXZ\0/, compressed("xz")],
  [/^BZh\d1AY&SY/, compressed("bzip2")],
];

export interface PeekedInput extends Input {
  /** The first bytes. `chunks` includes them. */
  readonly head: Buffer;
}

/** @throws TextError that names the format and the way to proceed */
export async function unpack(input: Input): Promise<PeekedInput> {
  const { name } = input;
  const raw = await peek(input);
  const isGzip = raw.head[0] === 0x1f && raw.head[1] === 0x8b;
  const plain = isGzip ? await peek({ name, chunks: gunzip(raw) }) : raw;
  const start = plain.head.toString("latin1");
  for (const [signature, cause] of unreadable)
    if (signature.test(start)) throw new TextError(name, undefined, cause);
  return plain;
}

async function peek({ name, chunks }: Input): Promise<PeekedInput> {
  const iterator = chunks[Symbol.asyncIterator]();
  const first: Uint8Array[] = [];
  let bytes = 0;
  while (bytes < headBytes) {
    const next = await iterator.next();
    if (next.done === true) break;
    first.push(next.value);
    bytes += next.value.length;
  }
  async function* all(): AsyncIterable<Uint8Array> {
    yield* first;
    yield* { [Symbol.asyncIterator]: () => iterator };
  }
  return { name, head: Buffer.concat(first, Math.min(bytes, headBytes)), chunks: all() };
}

async function* gunzip({ name, chunks }: Input): AsyncIterable<Uint8Array> {
  try {
    // The iteration throws the error that the callback receives.
    yield* pipeline(chunks, createGunzip(), () => {});
  } catch (error) {
    if (error instanceof UsageError || !(error instanceof Error)) throw error;
    throw new TextError(name, undefined, `the gzip data is damaged or incomplete (${error.message})`);
  }
}
