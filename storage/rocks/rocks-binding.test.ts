import { randomBytes } from "node:crypto";
import {
  closeSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import type { Engine } from "../engine.ts";
import { openRocks } from "./rocks.ts";
import { loadBinding, loadLibrary } from "./rocks-binding.ts";
import { guardFamily } from "./rocks-database.ts";
import { libraryVersion, packageOf, platforms } from "./rocks-platform.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "kvorum-binding-"));
});
afterEach(() => rmSync(root, { recursive: true }));

describe("the native library", () => {
  it("has a pinned package for each platform", () => {
    const manifest = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8"));
    const wanted = platforms.map((platform) => [packageOf(platform), libraryVersion]);
    expect(Object.entries(manifest.optionalDependencies)).toEqual(wanted);
  });

  it("names the supported platforms on another one", () => {
    expect(() => loadLibrary("linux-s390x-glibc", undefined)).toThrow(
      /not prebuilt for linux-s390x-glibc, only for .*linux-arm64-musl/,
    );
  });

  it("names the missing package and the command that installs it", () => {
    expect(() => loadLibrary("linux-arm64-musl", undefined)).toThrow(
      /rocksdb-js-linux-arm64-musl@2.* run: node .*rocks-install\.js$/,
    );
  });

  it("gives the loader's reason and the required system libraries if it fails to load", () => {
    writeFileSync(join(root, "bad.node"), "");
    expect(() => loadLibrary("linux-x64-glibc", join(root, "bad.node"))).toThrow(/bad\.node.*glibc 2\.34/s);
  });
});

describe("RocksDB behind the native library", () => {
  const open = (): Promise<Engine> => openRocks(root, { logger: silentLogger, clock: new VirtualClock() });
  const everything = { family: "data", start: Buffer.of() } as const;
  let engine: Engine;
  beforeEach(async () => {
    engine = await open();
  });
  afterEach(() => engine.close());

  function put(rows: readonly (readonly [Uint8Array, Uint8Array])[]): Promise<void> {
    const batch = engine.batch();
    for (const [key, value] of rows) batch.put("data", key, value);
    return promisify((done: (error?: Error) => void) => engine.write(batch, { sync: true }, done))();
  }

  const flush = (): Promise<void> => promisify((done: (error?: Error) => void) => engine.flush(done))();
  const files = (ending: string): string[] =>
    readdirSync(join(root, "rocksdb"))
      .filter((name) => name.endsWith(ending))
      .map((name) => join(root, "rocksdb", name));

  it.each([4_097, 40_000, 70_000])("stores, finds and scans keys of %i bytes", async (length) => {
    const [first, second, third] = [1, 2, 3].map((byte) => Buffer.alloc(length, byte)) as [
      Buffer,
      Buffer,
      Buffer,
    ];
    await put([first, second, third].map((key) => [key, key]));
    expect(second.equals(engine.get("data", second) as Uint8Array)).toBe(true);
    for (const reverse of [false, true]) {
      const { rows } = engine.scan({ family: "data", start: second, end: third }, { limit: 9, reverse });
      expect(rows.map((row) => second.equals(row))).toEqual([true, true]);
    }
  });

  it.each([
    { ending: ".sst", valueBytes: 1_000 },
    { ending: ".blob", valueBytes: 4_000 },
  ])("compresses the values in $ending files", async ({ ending, valueBytes }) => {
    await put(Array.from({ length: 200 }, () => [randomBytes(8), Buffer.alloc(valueBytes, '{"name":"a"},')]));
    await flush();
    const bytes = files(ending).reduce((sum, path) => sum + statSync(path).size, 0);
    expect(bytes).toBeGreaterThan(0);
    expect(bytes).toBeLessThan((200 * valueBytes) / 4);
  });

  it.each([
    { ending: ".sst", valueBytes: 1_000 },
    { ending: ".blob", valueBytes: 4_000 },
  ])(
    "R4: a read of a damaged $ending file throws, and never appears finished",
    async ({ ending, valueBytes }) => {
      await put(Array.from({ length: 200 }, () => [randomBytes(8), randomBytes(valueBytes)]));
      await engine.close();
      const [path = ""] = files(ending).sort((a, b) => statSync(b).size - statSync(a).size);
      const file = openSync(path, "r+");
      writeSync(file, Buffer.alloc(64), 0, 64, 100 * valueBytes);
      closeSync(file);
      engine = await open();
      const failure = expect.objectContaining({ code: "read_failed" });
      expect(() => engine.scan(everything, { limit: 1_000 })).toThrow(failure);
      const cursor = engine.cursor([everything]);
      expect(() => cursor.next(1_000, 2 ** 30)).toThrow(failure);
      expect(() => cursor.next(1_000, 2 ** 30)).toThrow();
    },
  );

  it("R8: a sync fails after an error in a flush or compaction", async () => {
    const handle = new (loadBinding().Database)() as unknown as {
      open(path: string, options: object): void;
      setLastError(error: object): void;
      close(): void;
    };
    handle.open(realpathSync(join(root, "rocksdb")), { mode: "pessimistic" });
    handle.setLastError({ message: "IO error: fdatasync", severity: 2, writesDisabled: true });
    handle.close();
    await expect(put([])).rejects.toMatchObject({
      code: "write_failed",
      cause: { message: "IO error: fdatasync" },
    });
  });

  it("R11: has the family that released builds cannot open", () => {
    expect(readFileSync(files("").find((path) => /MANIFEST/.test(path)) ?? "", "latin1")).toContain(
      guardFamily,
    );
  });
});
