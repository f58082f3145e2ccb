import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { DirectoryStore } from "#backup";
import { ArchiveFixture, EncryptedStore, keyFileOf, keyringOf, newKey, oldKey } from "#backup/testing";
import { CliFixture, type Outcome } from "../../testing/fixture.ts";
import { StoreFixture } from "../../testing/store-fixture.ts";

const files = { right: keyFileOf(oldKey), wrong: keyFileOf(newKey) };

let cli: CliFixture;
let cluster: StoreFixture;
let folder: string;

beforeEach(async () => {
  cli = await CliFixture.open();
  cluster = new StoreFixture();
  folder = mkdtempSync(join(tmpdir(), "kvorum-marker-"));
  cli.respond = (request) => cluster.respond(request);
});

afterEach(() => {
  cli.close();
  rmSync(folder, { recursive: true });
});

function kvorum(command: string, key?: string): Promise<Outcome> {
  const flags = key === undefined ? [] : ["--encryption-key-file", key];
  return cli.kvorum([...command.split(" "), folder, ...flags], { files });
}

interface Kind {
  readonly key?: "right";
  readonly only?: string;
}

/** Writes an archive, deletes its marker, and returns the marker's text. */
async function loseMarker({ key, only }: Kind, hasConfiguration = true): Promise<string> {
  const store = new EncryptedStore(new DirectoryStore(folder), key && (await keyringOf(oldKey)), () => {});
  const archive = await ArchiveFixture.create(store, only);
  if (hasConfiguration) archive.configure({ keyspaces: [], ...(only && { only }) });
  archive.keyspace("default");
  await archive.base("default", [{ key: "a", value: "0" }], 100);
  await archive.segment(200, [{ time: 150, changes: [{ key: "b", value: "1" }] }]);
  const marker = readFileSync(join(folder, "archive.json"), "utf8").trim();
  rmSync(join(folder, "archive.json"));
  return marker;
}

describe("an archive that has lost only its marker (R81)", () => {
  it.each<Kind>([{}, { key: "right" }, { only: "default" }])("is restored and repaired: %j", async (kind) => {
    const marker = await loseMarker(kind);
    const repair = `archive.json is missing: create it with the content ${marker}\n`;
    const restored = await kvorum("restore", kind.key);
    expect(restored).toMatchObject({ code: 0, err: expect.stringContaining(`warning: ${repair}`) });
    expect(restored.err.includes("is a partial archive")).toBe(kind.only !== undefined);
    expect(cluster.values()).toEqual({ a: "0", b: "1" });
    const verified = await kvorum("backup verify", kind.key);
    expect(verified).toMatchObject({ code: 1, out: expect.stringContaining(`damaged: ${repair}`) });
    writeFileSync(join(folder, "archive.json"), marker);
    expect(await kvorum("backup verify", kind.key)).toMatchObject({ code: 0 });
  });

  it.each<Kind>([{}, { only: "default" }])("needs the repair if it may be partial: %j", async (kind) => {
    const marker = await loseMarker(kind, false);
    expect(await kvorum("restore")).toMatchObject({ code: 1, err: expect.stringContaining(marker) });
    expect(cluster.written).toEqual([]);
    writeFileSync(join(folder, "archive.json"), marker);
    expect(await kvorum("restore")).toMatchObject({ code: 0 });
  });

  it("still reports a missing or wrong key as such (R96)", async () => {
    await loseMarker({ key: "right" });
    expect((await kvorum("restore")).err).toContain("is encrypted: pass its key");
    expect((await kvorum("restore", "wrong")).err).toContain("no key in wrong decrypts");
  });
});
