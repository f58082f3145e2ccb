import { randomBytes } from "node:crypto";
import {
  closeSync,
  cpSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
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
import { type Engine, type Family, families } from "../contract/engine.ts";
import { hashOfKey } from "../rows/key-hash.ts";
import { nextPage } from "../testing/next-page.ts";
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
    expect(() => loadLibrary("linux-x64-musl", undefined)).toThrow(
      /not prebuilt for linux-x64-musl, only for .*linux-arm64-glibc.*container with glibc/,
    );
  });

  it("names the missing package and the command that installs it", () => {
    expect(() => loadLibrary("linux-arm64-glibc", undefined)).toThrow(
      /rocksdb-js-linux-arm64-glibc@2.* run npm ci .* tarball/,
    );
  });

  it("gives the loader's reason and the required system libraries if it fails to load", () => {
    writeFileSync(join(root, "bad.node"), "");
    expect(() => loadLibrary("linux-x64-glibc", join(root, "bad.node"))).toThrow(/bad\.node.*glibc 2\.34/s);
    expect(() => loadLibrary("darwin-arm64", join(root, "bad.node"))).toThrow(/^(?!.*glibc).*bad\.node/s);
  });
});

describe("RocksDB behind the native library", () => {
  const open = (): Engine => openRocks(root, { logger: silentLogger, clock: new VirtualClock() });
  const everything = { family: "data", start: Buffer.of() } as const;
  let engine: Engine;
  beforeEach(() => {
    engine = open();
  });
  afterEach(() => engine.close());

  function put(rows: readonly (readonly [Uint8Array, Uint8Array])[], family: Family = "data"): Promise<void> {
    const batch = engine.batch();
    for (const [key, value] of rows) batch.put(family, key, value);
    return promisify((done: (error?: Error) => void) => engine.write(batch, { sync: true }, done))();
  }

  const flush = (): Promise<void> =>
    promisify((done: (error?: Error) => void) => engine.maintenance.flush(done))();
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

  it("compresses key history even if it has no repeats, also after a restart", async () => {
    await engine.close();
    engine = open();
    await put(
      Array.from({ length: 200 }, () => [randomBytes(8), Buffer.from(randomBytes(500).toString("hex"))]),
      "meta",
    );
    await flush();
    // A compaction may have copied the table, and not yet deleted it.
    const bytes = Math.max(...files(".sst").map((path) => statSync(path).size));
    expect(bytes).toBeGreaterThan(100_000);
    expect(bytes).toBeLessThan(150_000);
  });

  it.each([
    { ending: ".sst", valueBytes: 1_000 },
    { ending: ".blob", valueBytes: 4_000 },
  ])(
    "R4: a read of a damaged $ending file throws, and never appears finished",
    async ({ ending, valueBytes }) => {
      const keys = Array.from({ length: 200 }, () => randomBytes(8));
      await put(keys.map((key) => [key, randomBytes(valueBytes)]));
      // Otherwise a compaction could meet the damage first.
      await promisify(engine.maintenance.compact)(everything);
      await engine.close();
      const [path = ""] = files(ending).sort((a, b) => statSync(b).size - statSync(a).size);
      const file = openSync(path, "r+");
      writeSync(file, Buffer.alloc(64), 0, 64, 100 * valueBytes);
      closeSync(file);
      engine = open();
      const failure = expect.objectContaining({ code: "read_failed" });
      expect(() => engine.getMany("data", keys)).toThrow(failure);
      expect(() => engine.scan(everything, { limit: 1_000 })).toThrow(failure);
      const cursor = engine.cursor([everything]);
      const readAll = async () => {
        while ((await nextPage(cursor, 1_000, 2 ** 30)) !== undefined);
      };
      await expect(readAll()).rejects.toEqual(failure);
      await expect(nextPage(cursor, 1_000, 2 ** 30)).rejects.toEqual(failure);
    },
  );

  it("a flush empties the WAL, whichever families were written and also after a crash", async () => {
    const walBytes = (): number => files(".log").reduce((sum, path) => sum + statSync(path).size, 0);
    const writeAll = (): void => {
      const batch = engine.batch();
      for (const family of families) batch.put(family, randomBytes(8), randomBytes(40_000));
      engine.write(batch, { sync: false }, () => {});
    };
    writeAll();
    cpSync(join(root, "rocksdb"), join(root, "crashed"), { recursive: true });
    await flush();
    expect(walBytes()).toBe(0);
    await engine.close();
    rmSync(join(root, "rocksdb"), { recursive: true });
    renameSync(join(root, "crashed"), join(root, "rocksdb"));
    engine = open();
    writeAll();
    await flush();
    expect(walBytes()).toBe(0);
  });

  it("a small store reserves little disk space for its WAL, whatever the memory budget", async () => {
    await engine.close();
    engine = openRocks(root, { logger: silentLogger, clock: new VirtualClock(), memoryBytes: 2 ** 36 });
    await put([[randomBytes(8), randomBytes(8)]]);
    expect(files(".log").reduce((sum, path) => sum + statSync(path).blocks * 512, 0)).toBeLessThan(
      40 * 2 ** 20,
    );
  });

  it("commits every batch while flushes replace the write buffers", async () => {
    for (let round = 0; round < 5; round++) {
      let isFlushed = false;
      const flushed = flush().then(() => {
        isFlushed = true;
      });
      while (!isFlushed) await put(Array.from({ length: 500 }, (_, at) => [Buffer.of(at), Buffer.of(round)]));
      await flushed;
      expect(engine.get("data", Buffer.of(7))).toEqual(Buffer.of(round));
    }
  });

  it("warns about a memory budget that sustained writes would exceed", async () => {
    const seen: string[] = [];
    const logger = { ...silentLogger, warn: (_: unknown, message: string) => seen.push(message) };
    for (const mebibytes of [383, 384]) {
      await engine.close();
      engine = openRocks(root, { logger, clock: new VirtualClock(), memoryBytes: mebibytes * 2 ** 20 });
    }
    expect(seen).toEqual([expect.stringMatching(/memory budget/)]);
  });

  it("closes during a flush and a compaction, and keeps its rows", async () => {
    await put(Array.from({ length: 200 }, () => [randomBytes(8), randomBytes(4_000)]));
    const jobs = Promise.allSettled([
      flush(),
      promisify((done: (error?: Error) => void) => engine.maintenance.compact(everything, done))(),
    ]);
    await engine.close();
    for (const job of await jobs)
      if (job.status === "rejected") expect(job.reason).toMatchObject({ code: "closed" });
    engine = open();
    expect(engine.scan(everything, { limit: 999 }).rows.length).toBe(400);
  });

  const harmless = { message: "No space", severity: 1, writesDisabled: false };

  /** Reports background errors through a second handle of the open database. */
  function reportErrors(errors: readonly object[]): void {
    const handle = new (loadBinding().Database)() as unknown as {
      open(path: string, options: object): void;
      setLastError(error: object): void;
      close(): void;
    };
    handle.open(realpathSync(join(root, "rocksdb")), { mode: "optimistic" });
    for (const error of errors) handle.setLastError(error);
    handle.close();
  }

  it("a sync succeeds after a background error that has not stopped writes", async () => {
    reportErrors([harmless]);
    await expect(put([])).resolves.toBeUndefined();
  });

  it("counts at least the first rows of a range that has too few samples", async () => {
    const keys = Array.from({ length: 300 }, (_, i) => Buffer.from(`key ${i}`));
    await put(keys.filter((key) => hashOfKey(key, 0, key.length) % 32 !== 0).map((key) => [key, key]));
    expect(engine.maintenance.sampledBytes(everything)).toBe(0);
    expect(engine.approximateSize(everything).keys).toBe(256);
  });

  it.each([false, true])(
    "R8: a sync fails after an error in a flush (followed by a harmless one: %s)",
    async (isMasked) => {
      const fatal = { message: "IO error: fdatasync", severity: 2, writesDisabled: true };
      reportErrors(isMasked ? [fatal, harmless] : [fatal]);
      await expect(put([])).rejects.toMatchObject({
        code: "write_failed",
        cause: { message: "IO error: fdatasync" },
      });
    },
  );

  it("R11: has the family that released builds cannot open", () => {
    expect(readFileSync(files("").find((path) => /MANIFEST/.test(path)) ?? "", "latin1")).toContain(
      guardFamily,
    );
  });
});
