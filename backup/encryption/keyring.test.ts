import { Readable } from "node:stream";
import { describe, expect, it } from "vitest";
import { KeyError } from "../base/errors.ts";
import { keyFileOf, keyringOf, newKey, oldKey } from "../testing/keys.ts";
import { CiphertextError } from "./age.ts";
import { keysMax, parseKeyFile } from "./key-file.ts";

/** The output of `age` 1.1.1 for two recipients, of which `oldKey` is the second. */
const stockFile = Buffer.from(
  `YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBWeTg1Z3JoR1JHRkNXS00wQjVaNEFHNFZ3RERDdGt3UlJ2eEhCNXNJeWow
   CndXN1FiRDJOZ1FnQkRHYTQxSWF3bDNuRW9KQlljUXRmK3h5Zmw3WDcvTWcKLT4gWDI1NTE5IGJFM1N0YUYrajhMQnp5bWVJeWlT
   bXo5eXAvWkJFNEtmMkN1OUN2Q0NvVFkKSzRUOG9jR3dPRjZjRDlLWXQvSzdqcTViMm9odGlXVW8ySnFvdzZaWEdLZwotLS0gcTBJ
   UDFGQUh0ZS93dy9IWjFrZHBUR0taODNBUzdsaWNueWFiZFFoY01VcwpUU51Sa0z20kMFq3soX9uSLuFpYQsYH+zzdPq/twun/MuD
   VjtL8uI8UuBUjRKFjVRiLA==`,
  "base64",
);
const chunkBytes = 2 ** 16;
const sealedChunkBytes = chunkBytes + 16;

const sample = (length: number): Buffer => Buffer.alloc(length, "a text of 19 bytes ");

function pieces(bytes: Uint8Array, length: number): AsyncIterable<Uint8Array> {
  const starts = Array.from({ length: Math.ceil(bytes.length / length) }, (_, i) => i * length);
  return Readable.from(starts.map((at) => bytes.subarray(at, at + length)));
}

async function joined(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const chunk of chunks) all.push(chunk);
  return Buffer.concat(all);
}

describe("a keyring (R96)", () => {
  it("decrypts a file of the age program", async () => {
    const keyring = await keyringOf(newKey, oldKey);
    expect(String(await keyring.decrypt("f", stockFile))).toBe("made by age 1.1.1\n");
    expect([...keyring.used]).toEqual([oldKey.recipient]);
    const other = await keyringOf(newKey);
    await expect(other.decrypt("f", stockFile)).rejects.toThrow(
      "no key in backup.key decrypts f: add its key",
    );
  });

  it.each([0, 1, chunkBytes - 300, chunkBytes, chunkBytes + 1, 2 * chunkBytes, 3 * chunkBytes + 5])(
    "encrypts and decrypts %i bytes, whole and as a stream",
    async (length) => {
      const keyring = await keyringOf(oldKey);
      const plain = sample(length);
      const streamed = await joined(keyring.encryptStream(pieces(plain, 10_000)));
      for (const file of [await keyring.encrypt(plain), streamed]) {
        expect(plain.equals(await keyring.decrypt("f", file))).toBe(true);
        expect(plain.equals(await joined(keyring.decryptStream("f", pieces(file, 7_001))))).toBe(true);
      }
    },
  );

  it("encrypts with its last key, and names a missing key without revealing all of it", async () => {
    const file = await (await keyringOf(oldKey, newKey)).encrypt(sample(5));
    expect(await (await keyringOf(newKey)).decrypt("f", file)).toEqual(sample(5));
    const old = await keyringOf(oldKey);
    await expect(old.decrypt("f", file)).rejects.toThrow(KeyError);
    await expect(old.decrypt("f", file)).rejects.toThrow(`starts with ${newKey.recipient.slice(0, 16)}`);
    expect(Buffer.from(file).includes(newKey.recipient.slice(0, 17))).toBe(false);
  });

  it("reports any changed byte and any truncation as damage, and never as a wrong key", async () => {
    const keyring = await keyringOf(oldKey);
    const file = await keyring.encrypt(sample(5));
    for (let at = 0; at < file.length; at++) {
      const changed = file.map((byte, i) => (i === at ? byte ^ (1 << (at % 8)) : byte));
      await expect(keyring.decrypt("f", changed), `byte ${at}`).rejects.toThrow(CiphertextError);
      await expect(keyring.decrypt("f", file.subarray(0, at)), `length ${at}`).rejects.toThrow(
        CiphertextError,
      );
    }
  });

  it.each([100, 3 * chunkBytes])("does not take a read error after %i bytes for damage", async (length) => {
    const keyring = await keyringOf(oldKey);
    const file = await keyring.encrypt(sample(4 * chunkBytes));
    async function* failing(): AsyncIterable<Uint8Array> {
      yield* pieces(file.subarray(0, length), chunkBytes);
      throw new Error("EIO");
    }
    await expect(joined(keyring.decryptStream("f", failing()))).rejects.toThrow("EIO");
  });

  it("reads a stream only a little ahead of its consumer, and closes it", async () => {
    const keyring = await keyringOf(oldKey);
    const file = await keyring.encrypt(sample(20 * chunkBytes));
    const input = { readBytes: 0, isClosed: false };
    async function* counted(): AsyncIterable<Uint8Array> {
      try {
        for await (const piece of pieces(file, chunkBytes)) {
          input.readBytes += piece.length;
          yield piece;
        }
      } finally {
        input.isClosed = true;
      }
    }
    for await (const _ of keyring.decryptStream("f", counted())) break;
    expect(input.readBytes).toBeLessThan(10 * chunkBytes);
    expect(input.isClosed).toBe(true);
  });

  it("rejects chunks that are dropped, swapped or added", async () => {
    const keyring = await keyringOf(oldKey);
    const file = await keyring.encrypt(sample(3 * chunkBytes));
    const start = file.subarray(0, -3 * sealedChunkBytes);
    const chunk = (i: number): Uint8Array =>
      file.subarray(start.length + i * sealedChunkBytes, start.length + (i + 1) * sealedChunkBytes);
    const fileOf = (...order: number[]): Buffer => Buffer.concat([start, ...order.map(chunk)]);
    expect(await keyring.decrypt("f", fileOf(0, 1, 2))).toHaveLength(3 * chunkBytes);
    for (const wrong of [fileOf(0, 1), fileOf(0, 2), fileOf(1, 0, 2), fileOf(0, 1, 2, 2)])
      await expect(keyring.decrypt("f", wrong)).rejects.toThrow(CiphertextError);
  });
});

describe("a key file", () => {
  const file = keyFileOf(oldKey, newKey);

  it.each<[string, Buffer]>([
    ["CRLF and a byte order mark", Buffer.from(`\ufeff${file.replaceAll("\n", "\r\n")}`)],
    ["UTF-16, as PowerShell redirects", Buffer.from(`\ufeff${file}`, "utf16le")],
    ["indented lines", Buffer.from(file.replaceAll("\n", " \n\n  "))],
    ["a key appended to an unfinished line", Buffer.from(keyFileOf(oldKey).trim() + keyFileOf(newKey))],
    ["the stderr of age-keygen", Buffer.from(`${file}Public key: ${newKey.recipient}\n`)],
  ])("may have %s", async (_, bytes) => {
    const keyring = await parseKeyFile("k", bytes);
    expect(keyring.recipient).toBe(newKey.recipient);
    expect(await keyring.decrypt("f", stockFile)).toHaveLength(18);
  });

  it.each<[string, string | Buffer]>([
    ["k: has no key", "# only a comment\n"],
    ["k, line 1: is a public key", oldKey.recipient],
    ["k, line 7: the key is mistyped or incomplete", file + oldKey.secret.slice(0, -1)],
    ["k, line 1: the key is mistyped or incomplete", oldKey.secret.replace("UDLP", "UDLQ")],
    ["k, line 1: expected a key that starts with", `"${oldKey.secret}"`],
    ["k, line 1: is a key of another kind", "AGE-PLUGIN-YUBIKEY-1QQQ"],
    ["k, line 1: is an SSH or PEM key", "-----BEGIN OPENSSH PRIVATE KEY-----"],
    ["k: is encrypted", stockFile],
    [`more than the limit of ${keysMax} keys`, keyFileOf(oldKey).repeat(keysMax + 1)],
  ])("is rejected without a quotation: %s", async (message, content) => {
    const error = await parseKeyFile("k", Buffer.from(content)).catch(String);
    expect(error).toContain(message);
    expect(error).not.toContain(oldKey.secret.slice(20, 40));
  });
});
