import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { DirectoryStore, segmentName } from "#backup";
import { ArchiveFixture, partLines } from "#backup/testing";
import { CliFixture } from "../../testing/fixture.ts";

const folder = mkdtempSync(join(tmpdir(), "kvorum-verify-"));
const archive = join(folder, "archive");
let cli: CliFixture;

beforeAll(async () => {
  cli = await CliFixture.open();
  const fixture = await ArchiveFixture.create(new DirectoryStore(archive));
  for (const time of [100, 300]) {
    fixture.keyspace("default");
    await fixture.base("default", [{ key: "a", value: "0" }], time);
    await fixture.segment(time + 100, [{ time: time + 50, changes: [{ key: "a", value: "1" }] }]);
  }
});

afterAll(() => {
  cli.close();
  rmSync(folder, { recursive: true });
});

describe("kvorum backup verify", () => {
  it("prints the ranges and gaps of an archive", async () => {
    const { code, out } = await cli.kvorum(["backup", "verify", archive]);
    expect([code, out.replaceAll("1970-01-01T00:00:00.000", "")]).toEqual([
      0,
      `restorable  100Z to 200Z
gap         201Z to 299Z  keyspace default: the cluster had dropped changes before they were archived
restorable  300Z to 400Z
bases: 2, segments: 2, transactions: 2, damaged objects: 0
`,
    ]);
  });

  it("names any object that is altered, cut short or empty", async () => {
    const names = readdirSync(archive, { recursive: true, encoding: "utf8" }).filter((name) =>
      /\.(gz|json)$/.test(name),
    );
    expect(names).toHaveLength(7);
    for (const name of names) {
      const bytes = readFileSync(join(archive, name));
      const flipped = bytes.map((byte, i) => (i === bytes.length >> 1 ? byte ^ 0x40 : byte));
      for (const damaged of [flipped, bytes.subarray(0, -4), Buffer.of()]) {
        writeFileSync(join(archive, name), damaged);
        const { code, out, err } = await cli.kvorum(["backup", "verify", archive]);
        expect([code, out + err]).toEqual([1, expect.stringContaining(name)]);
      }
      writeFileSync(join(archive, name), bytes);
    }
  });

  it("reports a newest segment that was decompressed in place (R81)", async () => {
    const copy = join(folder, "decompressed");
    cpSync(archive, copy, { recursive: true });
    const path = join(copy, segmentName(2));
    writeFileSync(path.slice(0, -".gz".length), gunzipSync(readFileSync(path)));
    expect((await cli.kvorum(["backup", "verify", copy])).code).toBe(0);
    rmSync(path);
    for (const command of [["backup", "verify"], ["restore"]]) {
      const { code, out, err } = await cli.kvorum([...command, copy]);
      expect([code, out + err]).toEqual([1, expect.stringContaining(`${segmentName(2)} is missing`)]);
    }
  });

  it("does not take an archive without its marker for an unfinished backup (R80)", async () => {
    const copy = join(folder, "unmarked");
    cpSync(archive, copy, { recursive: true });
    rmSync(join(copy, "archive.json"));
    for (const command of [["backup", "verify"], ["restore"]]) {
      const { code, err } = await cli.kvorum([...command, copy]);
      expect([code, err]).toEqual([1, expect.stringContaining("archive.json is missing")]);
    }
    expect((await cli.kvorum(["backup", copy])).err).toContain("holds an archive");
  });

  it("checks an ordinary backup", async () => {
    const input = `${partLines({ at: "noon" }, [{ key: "a", value: "1" }]).join("\n")}\n{"complete":true,"parts":1}\n`;
    const intact = await cli.kvorum(["backup", "verify", "-"], { input });
    expect(intact).toMatchObject({ code: 0, out: "intact: 1 key of default, as of noon\n" });
    const altered = await cli.kvorum(["backup", "verify", "-"], { input: input.replace('"1"', '"2"') });
    expect(altered).toMatchObject({ code: 1, err: expect.stringContaining("checksum") });
  });

  it("reports a file that is not text, such as a compressed backup, without a stack", async () => {
    const file = join(folder, "all.gz");
    writeFileSync(file, gzipSync("{}"));
    expect(await cli.kvorum(["backup", "verify", file])).toMatchObject({
      code: 1,
      err: `kvorum: ${file}: is compressed with gzip: decompress it first\n`,
    });
  });
});

describe("kvorum backup", () => {
  const keys = { AWS_ACCESS_KEY_ID: "secret-id", AWS_SECRET_ACCESS_KEY: "secret" };

  it.each<[string, string, Record<string, string>?]>([
    ["a b", "too many arguments: b: see kvorum backup --help"],
    ["verify", "name the backup to check"],
    ["a --inconsistent --consistent", "excludes --consistent"],
    ["a", "only on the command line", { KVORUM_INCONSISTENT: "1" }],
    ["a", "only on the command line", { KVORUM_AT: "1h" }],
    ["a --keep 1d", "--keep needs --follow"],
    ["a --follow --consistent", "does not apply"],
    ["a --follow --interval 1ms", "from 200ms"],
    ["verify a --follow", "does not apply"],
    ["- --follow", "a directory or s3://"],
    ["s3://bucket/a", "needs --follow"],
    [archive, "holds an archive"],
    ["gs://bucket/a --follow", "a directory or s3://"],
    ["s3://id:secret@bucket/a --follow", "no login"],
    ["s3://bucket//a --follow", "single slashes"],
    ["s3://bucket/a --follow", "AWS_ACCESS_KEY_ID"],
    [
      "s3://bucket/a --follow",
      "without a login",
      { ...keys, AWS_ENDPOINT_URL: "http://id:secret@127.0.0.1:1" },
    ],
  ])("rejects %s", async (line, message, given = {}) => {
    const environment = { AWS_ENDPOINT_URL: cli.url, ...given };
    const { code, err } = await cli.kvorum(["backup", ...line.split(" ")], { environment });
    expect([code, err]).toEqual([2, expect.stringContaining(message)]);
    expect(err).not.toContain("secret");
  });

  it("--follow creates nothing for a server that is no node", async () => {
    cli.respond = () => ({ body: '{"cluster_id":"c","version":5}' });
    const { code, err } = await cli.kvorum(["backup", join(folder, "new"), "--follow"]);
    expect([code, err]).toEqual([1, expect.stringContaining("is this a Kvorum node?")]);
    expect(existsSync(join(folder, "new"))).toBe(false);
  });
});

it("a directory store never replaces an object, and does not re-create a directory that has disappeared", async () => {
  const root = join(folder, "store");
  const store = new DirectoryStore(root);
  const created = await Promise.all([1, 2].map((byte) => store.create("a/b/c", Buffer.of(byte))));
  expect(await store.read("a/b/c")).toEqual(Buffer.of(created.indexOf(true) + 1));
  expect(created.sort()).toEqual([false, true]);
  await store.remove("a/b/c");
  expect([await store.list(""), await store.list("a")]).toEqual([["a"], []]);
  rmSync(root, { recursive: true });
  await expect(store.create("a/b/d", Buffer.of(1))).rejects.toThrow("ENOENT");
});

it("a directory store re-creates a deleted directory for its marker (R94)", async () => {
  const store = new DirectoryStore(join(folder, "deleted", "archive"));
  await store.create("a/b/c", Buffer.of(1));
  rmSync(join(folder, "deleted"), { recursive: true });
  for (const name of ["archive.json", "a/b/d"]) expect(await store.create(name, Buffer.of(1))).toBe(true);
});

it("verify says that an archive covers only one keyspace (R94)", async () => {
  const partial = join(folder, "partial");
  await ArchiveFixture.create(new DirectoryStore(partial), "users");
  expect((await cli.kvorum(["backup", "verify", partial])).out).toMatch(/^partial .* only keyspace users$/m);
});
