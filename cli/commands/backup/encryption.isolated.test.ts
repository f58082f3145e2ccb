// @module-tag slow
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { keyFileOf, keyringOf, newKey, oldKey, partLines } from "#backup/testing";
import { CliFixture, type Given, type MockResponse, type Outcome, problem } from "../../testing/fixture.ts";
import { StoreFixture } from "../../testing/store-fixture.ts";

const files = { old: keyFileOf(oldKey), new: keyFileOf(newKey), both: keyFileOf(oldKey, newKey) };
const rows = [
  { key: "a-hidden", value: "hidden".repeat(20_000) },
  { key: "z-hidden", value: "hidden" },
] as const;
const values = Object.fromEntries(rows.map(({ key, value }) => [key, value]));
const parts: Readonly<Record<string, readonly string[]>> = {
  "/v1/backup": partLines({ end: "62" }, [rows[0]]),
  "/v1/backup?part=62": partLines({ start: "62" }, [rows[1]]),
};

let cli: CliFixture;
let cluster: StoreFixture;
let folder: string;
/** Runs when the cluster is asked for the second part, and may respond in its place. */
let onSecondPart: () => MockResponse | undefined;

beforeEach(async () => {
  cli = await CliFixture.open();
  cluster = new StoreFixture();
  folder = mkdtempSync(join(tmpdir(), "kvorum-encryption-"));
  onSecondPart = () => undefined;
  cli.respond = (request) => {
    if (request.url.startsWith("/v1/snapshots")) return { body: '{"id":"s1"}' };
    if (request.url.includes("at=")) return problem(410, "compacted");
    const lines = parts[request.url.replace(/[?&]snapshot=s1$/, "")];
    if (lines === undefined) return cluster.respond(request);
    return (request.url.includes("part=") && onSecondPart()) || { body: `${lines.join("\n")}\n` };
  };
});

afterEach(() => {
  vi.unstubAllEnvs();
  vi.useRealTimers();
  cli.close();
  rmSync(folder, { recursive: true });
});

async function kvorum(line: string, key?: string, given: Given = {}): Promise<Outcome> {
  const flags = key === undefined ? [] : ["--encryption-key-file", key];
  const outcome = await cli.kvorum([...line.split(" "), ...flags], { files, ...given });
  expect(outcome.err).not.toMatch(/AGE-SECRET-KEY-1\w/);
  return outcome;
}

/** The content of each file below the folder. */
function stored(): Readonly<Record<string, string>> {
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" }).sort();
  const paths = names.filter((name) => statSync(join(folder, name)).isFile());
  return Object.fromEntries(paths.map((name) => [name, readFileSync(join(folder, name), "latin1")]));
}

function expectEncrypted(contents: readonly string[]): void {
  expect(contents.length).toBeGreaterThan(0);
  for (const content of contents) expect(content).toMatch(/^age-encryption\.org\/v1\n(?!.*hidden)/s);
}

const failure = (code: number, message: string): object => ({ code, err: expect.stringContaining(message) });
const missingKey = failure(1, "is encrypted: pass its key with --encryption-key-file");
const wrongKey = failure(1, `add the key whose public key starts with ${oldKey.recipient.slice(0, 16)}`);

describe("an encrypted directory (R96)", () => {
  it("has only age files, and is verified and restored only with its key", async () => {
    expect(await kvorum(`backup ${folder}`, "old")).toMatchObject({ code: 0, err: "" });
    expect(Object.keys(stored())).toEqual(["backup.json", "default/000001.ndjson", "default/000002.ndjson"]);
    expectEncrypted(Object.values(stored()));
    cli.requests.length = 0;
    for (const command of ["backup verify", "restore"]) {
      expect(await kvorum(`${command} ${folder}`)).toMatchObject(missingKey);
      expect(await kvorum(`${command} ${folder}`, "new")).toMatchObject(wrongKey);
    }
    expect(cli.requests).toEqual([]);
    const verified = await kvorum(`backup verify ${folder}`, "both");
    expect(verified.out).toMatch(new RegExp(`^intact: 2 keys.*\nneeds the key ${oldKey.recipient}\n$`));
    const environment = { KVORUM_ENCRYPTION_KEY_FILE: "both" };
    expect(await kvorum(`restore ${folder}`, undefined, { environment })).toMatchObject({ code: 0, err: "" });
    expect(cluster.values()).toEqual(values);
  });

  it("is not restored with a part that is plain or damaged", async () => {
    await kvorum(`backup ${folder}`, "old");
    const path = join(folder, "default", "000002.ndjson");
    const bytes = readFileSync(path);
    writeFileSync(path, await (await keyringOf(oldKey)).decrypt(path, bytes));
    expect(await kvorum(`restore ${folder}`, "old")).toMatchObject(failure(1, `${path} is not encrypted`));
    writeFileSync(path, bytes.subarray(0, -1));
    expect(await kvorum(`restore ${folder}`, "old")).toMatchObject(
      failure(1, `${path}: the backup is damaged`),
    );
    expect(cluster.written).toEqual([]);
  });

  it.each<[string | undefined, string | undefined, object]>([
    ["old", undefined, missingKey],
    ["old", "new", wrongKey],
    [undefined, "old", failure(1, "an unfinished backup that is not encrypted")],
  ])("that was begun with the key %s is not resumed or replaced with %s", async (first, second, outcome) => {
    onSecondPart = () => problem(410, "snapshot_gone");
    expect((await kvorum(`backup ${folder}`, first)).code).toBe(1);
    onSecondPart = () => undefined;
    const before = stored();
    for (const flag of ["", " --inconsistent"])
      expect(await kvorum(`backup ${folder}${flag}`, second)).toMatchObject(outcome);
    expect(stored()).toEqual(before);
    expect((await kvorum(`backup ${folder}`, first && "both")).code).toBe(0);
    expect((await kvorum(`restore ${folder}`, "both")).code).toBe(0);
    expect(cluster.values()).toEqual(values);
  });

  it("reads a part again after a broken response", async () => {
    onSecondPart = () => {
      onSecondPart = () => undefined;
      return { body: `${parts["/v1/backup?part=62"]?.[0]}\n`, afterBody: "hang up" };
    };
    expect(await kvorum(`backup ${folder}`, "old")).toMatchObject(failure(0, "retrying"));
    expect((await kvorum(`backup verify ${folder}`, "old")).code).toBe(0);
  });
});

describe("an encrypted stream (R96)", () => {
  async function stream(key?: string): Promise<Outcome & { readonly input: Buffer }> {
    const chunks: Uint8Array[] = [];
    const outcome = await kvorum("backup -", key, { onBytes: (chunk) => chunks.push(chunk) });
    return { ...outcome, input: Buffer.concat(chunks) };
  }

  it.each(["restore -", "restore - --stream"])("is one age file of the plain stream: %s", async (line) => {
    // The last line has the time of the snapshot.
    vi.useFakeTimers({ toFake: ["Date"] });
    const { input } = await stream("old");
    expectEncrypted([input.toString("latin1")]);
    expect(String(await (await keyringOf(oldKey)).decrypt("f", input))).toBe((await stream()).out);
    expect(await kvorum(line, undefined, { input })).toMatchObject(missingKey);
    expect(await kvorum(line, "new", { input })).toMatchObject(wrongKey);
    expect(cluster.written).toEqual([]);
    expect(await kvorum(line, "old", { input })).toMatchObject({ code: 0, err: "" });
    expect(cluster.values()).toEqual(values);
  });

  it("has encrypted temporary files, and no valid end after a failure", async () => {
    vi.stubEnv("TMPDIR", folder);
    let temporary: readonly string[] = [];
    const chunks: Uint8Array[] = [];
    const onBytes = (chunk: Uint8Array): void => {
      if (chunks.push(chunk) === 3) temporary = Object.values(stored());
    };
    onSecondPart = () => problem(410, "snapshot_gone");
    expect(await kvorum("backup -", "old", { onBytes })).toMatchObject(failure(1, "snapshot_gone"));
    expectEncrypted(temporary);
    expect(stored()).toEqual({});
    const input = Buffer.concat(chunks);
    expect(await kvorum("backup verify -", "old", { input })).toMatchObject(
      failure(1, "cut short or altered"),
    );
  });

  it("is told from a plain and from an armored one", async () => {
    const plain = await kvorum("restore -", "old", await stream());
    expect(plain).toMatchObject({ code: 0, err: "kvorum: warning: standard input is not encrypted\n" });
    const input = "-----BEGIN AGE ENCRYPTED FILE-----\n";
    expect(await kvorum("restore -", "old", { input })).toMatchObject(failure(1, "pipe it through age -d"));
  });
});

it.each([
  [oldKey.secret, "expected the name of a file, not the key itself"],
  ["/absent/backup.key", "--encryption-key-file: /absent/backup.key cannot be read"],
  [import.meta.filename, "line 1: expected a key"],
])("a bad key file stops every command before its first request: %#", async (key, message) => {
  const archive = join(folder, "archive");
  for (const line of [`backup ${archive}`, `backup ${archive} --follow`, "backup -", "restore -"])
    expect(await kvorum(line, key)).toMatchObject({ ...failure(2, message), out: "" });
  expect([cli.requests, readdirSync(folder)]).toEqual([[], []]);
});
