// @module-tag slow
import { gunzipSync } from "node:zlib";
import { describe, expect, it } from "vitest";
import { seededRandom, VirtualClock } from "#runtime";
import { checkArchive } from "../archive/check.ts";
import { markerName, segmentName } from "../archive/objects.ts";
import { openArchive } from "../archive/reader.ts";
import { SegmentWriter } from "../archive/writer.ts";
import { Archiver } from "../archiver/archiver.ts";
import { KeyError } from "../base/errors.ts";
import { type Store, StoreError } from "../base/store.ts";
import { ArchiveFixture, MemoryStore } from "../testing/archive-fixture.ts";
import { stateAt } from "../testing/archive-state.ts";
import { keyringOf, newKey, oldKey, type SampleKey } from "../testing/keys.ts";
import { ModelCluster } from "../testing/model-cluster.ts";
import { EncryptedStore, recordName } from "./encrypted-store.ts";
import { isEncrypted } from "./keyring.ts";

class Fixture {
  readonly raw = new MemoryStore();
  readonly logged: string[] = [];

  /** The store as a new process with these keys sees it. */
  async open(...keys: readonly SampleKey[]): Promise<Store> {
    const keyring = keys.length === 0 ? undefined : await keyringOf(...keys);
    return new EncryptedStore(this.raw, keyring, (text) => this.logged.push(text));
  }

  /** An archive with a base and two segments, which ends at 300. */
  static async archived(...keys: readonly SampleKey[]): Promise<Fixture> {
    const fixture = new Fixture();
    const archive = await ArchiveFixture.create(await fixture.open(...keys));
    archive.keyspace("default");
    await archive.base("default", [{ key: "a", value: "0" }], 100);
    await archive.segment(200, [{ time: 150, changes: [{ key: "a", value: "1" }] }]);
    await archive.segment(300, [{ time: 250, changes: [{ key: "b", value: "2" }] }]);
    return fixture;
  }

  plainNames(): readonly string[] {
    return [...this.raw.objects].flatMap(([name, bytes]) => (isEncrypted(bytes) ? [] : [name]));
  }

  /** Replaces an object by its decrypted content, which is valid in every other way. */
  async decrypt(name: string): Promise<void> {
    this.raw.objects.set(name, await (await keyringOf(oldKey)).decrypt(name, this.raw.objects.get(name)!));
  }
}

async function writerOf(store: Store): Promise<SegmentWriter> {
  const { id, tail } = await openArchive(store);
  return new SegmentWriter(store, id, tail, "writer");
}

function append(writer: SegmentWriter): Promise<boolean> {
  return writer.append({ untilMicros: writer.untilMicros + 100, lines: [], index: writer.index, pauseMs: 0 });
}

const latest = { default: { a: "1", b: "2" } };

describe("an encrypted archive (R96)", () => {
  it("has only age files of the usual objects, beside its marker and its record", async () => {
    const fixture = await Fixture.archived(oldKey);
    expect(fixture.plainNames()).toEqual([markerName, recordName]);
    expect(await stateAt(await openArchive(await fixture.open(oldKey)), "latest")).toEqual(latest);
    await fixture.decrypt(segmentName(2));
    expect(String(gunzipSync(fixture.raw.objects.get(segmentName(2))!))).toContain('"key":"b"');
    expect(fixture.logged).toEqual([]);
  });

  it.each<[string, readonly SampleKey[], boolean, string]>([
    ["no key", [], true, "the archive memory is encrypted: pass its key"],
    ["no key, after the loss of the record", [], false, "the archive memory is encrypted: pass its key"],
    ["a wrong key", [newKey], true, `starts with ${oldKey.recipient.slice(0, 16)}`],
  ])("ends an archiver with %s before it writes or prunes", async (_, keys, hasRecord, message) => {
    const fixture = await Fixture.archived(oldKey);
    if (!hasRecord) fixture.raw.objects.delete(recordName);
    const before = new Map(fixture.raw.objects);
    const clock = new VirtualClock();
    const random = seededRandom(1);
    const running = new Archiver({
      ...{ intervalMs: 500, baseEveryMs: 1_000, keepMs: 1_000, keyspace: undefined, clock, random },
      store: await fixture.open(...keys),
      source: new ModelCluster(clock, random),
      log: () => {},
    }).run();
    await expect(running).rejects.toThrow(message);
    expect(fixture.raw.objects).toEqual(before);
  });

  it("is not continued without a key even if it has no segment yet", async () => {
    const fixture = new Fixture();
    await ArchiveFixture.create(await fixture.open(oldKey));
    await expect((await fixture.open()).create(segmentName(1), Buffer.of(1))).rejects.toThrow(KeyError);
  });

  it("gets its record again after it was deleted under its writer", async () => {
    const fixture = await Fixture.archived(oldKey);
    const store = await fixture.open(oldKey);
    const marker = await store.read(markerName);
    fixture.raw.objects.clear();
    await store.create(markerName, marker!);
    expect(fixture.plainNames()).toEqual([markerName, recordName]);
  });

  it("gets its record with the next segment if the response to its new marker was lost", async () => {
    const fixture = await Fixture.archived(oldKey);
    const store = await fixture.open(oldKey);
    const writer = await writerOf(store);
    fixture.raw.objects.delete(recordName);
    expect(await store.create(markerName, Buffer.of())).toBe(false);
    await append(writer);
    expect(fixture.plainNames()).toEqual([markerName, recordName]);
  });

  it("reports any object as damaged that is plain, altered or cut short", async () => {
    const fixture = await Fixture.archived(oldKey);
    const { objects } = fixture.raw;
    const damage = async (): Promise<readonly string[]> =>
      (await checkArchive(await openArchive(await fixture.open(oldKey)))).damage;
    const encrypted = [...objects].filter(([, bytes]) => isEncrypted(bytes));
    expect(encrypted).toHaveLength(4);
    for (const [name, bytes] of encrypted) {
      await fixture.decrypt(name);
      expect(await damage()).toContain(`${name} is not encrypted, but the archive is`);
      for (const damaged of [bytes.with(40, bytes[40]! ^ 1), bytes.subarray(0, -1)]) {
        objects.set(name, damaged);
        expect(await damage()).toContain(`${name} is cut short or altered`);
      }
      objects.set(name, bytes);
    }
  });

  it("warns of a plain object if its record was removed too, or rejects it", async () => {
    const fixture = await Fixture.archived(oldKey);
    const follower = await openArchive(await fixture.open(oldKey));
    await append(await writerOf(await fixture.open(oldKey)));
    await fixture.decrypt(segmentName(3));
    fixture.raw.objects.delete(recordName);
    await follower.refresh();
    expect(follower.tailDamage?.why).toBe("is not encrypted, but the archive is");
    await openArchive(await fixture.open(oldKey));
    expect(fixture.logged).toEqual(["warning: the archive memory is not encrypted so far"]);
  });

  it("needs the old key after a rotation only for the old objects, and never calls them damaged", async () => {
    const fixture = await Fixture.archived(oldKey);
    await append(await writerOf(await fixture.open(oldKey, newKey)));
    expect(await stateAt(await openArchive(await fixture.open(oldKey, newKey)), 400)).toEqual(latest);
    expect(await (await fixture.open(newKey)).read(segmentName(3))).not.toHaveLength(0);
    for (const key of [oldKey, newKey])
      await expect(openArchive(await fixture.open(key)).then(checkArchive)).rejects.toThrow(KeyError);
  });

  it("recognises its own segment after a lost response", async () => {
    const fixture = await Fixture.archived(oldKey);
    const writer = await writerOf(await fixture.open(oldKey));
    const create = fixture.raw.create.bind(fixture.raw);
    fixture.raw.create = async (name, bytes) => {
      if (await create(name, bytes)) throw new StoreError("no response", true);
      return false;
    };
    await expect(append(writer)).rejects.toThrow("no response");
    expect(await append(writer)).toBe(true);
  });
});

describe("a plain archive (R96)", () => {
  it("is continued with a key, and from then on only with one", async () => {
    const fixture = await Fixture.archived();
    const plain = fixture.plainNames();
    await append(await writerOf(await fixture.open(oldKey)));
    expect(fixture.plainNames()).toEqual([...plain, recordName]);
    const archive = await openArchive(await fixture.open(oldKey));
    expect([await stateAt(archive, 150), await stateAt(archive, 400)]).toEqual([
      { default: { a: "1" } },
      latest,
    ]);
    expect(fixture.logged).toEqual([
      "warning: the archive memory is not encrypted so far",
      "warning: the archive memory is not encrypted before segment 3",
    ]);
    await expect(openArchive(await fixture.open())).rejects.toThrow(KeyError);
    await fixture.decrypt(segmentName(3));
    expect((await openArchive(await fixture.open(oldKey))).tailDamage?.object).toBe(segmentName(3));
  });

  it("stays intact while followers with and without a key compete (R80)", async () => {
    const fixture = await Fixture.archived();
    const plain = await writerOf(await fixture.open());
    const store = await fixture.open(oldKey);
    const early = await writerOf(store);
    expect(await append(plain)).toBe(true);
    expect(await early.append({ untilMicros: 350, lines: [], index: early.index, pauseMs: 0 })).toBe(false);
    expect(await append(plain)).toBe(true);
    expect(await append(await writerOf(store))).toBe(true);
    await expect(append(plain)).rejects.toThrow(KeyError);
    const checked = await checkArchive(await openArchive(await fixture.open(oldKey)));
    expect(checked).toMatchObject({ segments: 5, damaged: 0 });
  });
});
