import { describe, expect, it } from "vitest";
import {
  decodeCommitResponse,
  emptyTxn,
  encodeDivideVersions,
  encodeExpire,
  encodeShortenHistory,
  encodeTrimVersions,
  expiryOfRow,
  hexOf,
  keyAfter,
  latin1Of,
  type SliceStart,
  type TxnOp,
} from "#proto";
import { type Random, seededRandom } from "#runtime";
import { bytes, prepareStep, putOp, stepOperation } from "../testing/commit-steps.ts";
import { deleteOp, HistoryFixture, hourMs, touchOp } from "../testing/history-fixture.ts";
import { VersionListing } from "../versions/listing.ts";
import type { ShardStateMachine } from "./state-machine.ts";

const keys = ["b", "b\0", "c", "cc", "k", "m", "p", "s"];

/** Remembers every live row with the commit time of its change, and forgets nothing. */
class Model {
  readonly fixture = new HistoryFixture();
  /** The reads that found a row which is not the live one. */
  oldRowsRead = 0;
  loggedSeen = 0;
  readonly #random: Random;
  readonly #changes = new Map(keys.map((key) => [key, [] as { micros: number; row: string | undefined }[]]));
  /** A key is absent before this time. */
  readonly #purgedBefore = new Map<string, number>();

  constructor(random: Random) {
    this.#random = random;
    this.fixture.isCompact = true;
    this.fixture.setLimits(400, 2 ** 20);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  step(): void {
    const { fixture } = this;
    const key = this.#pick(keys);
    const shard = fixture.shardOf(key);
    const roll = this.#random.below(108);
    let commitMicros = fixture.nowMicros + 1_000;
    if (roll < 24) fixture.put(key, this.#pick([1, 1, 500, 500, 3_000, 9_000]));
    else if (roll < 32) fixture.run(key, [putOp(key, this.#pick(["a", "a", "b"]).repeat(200), 5_000)]);
    else if (roll < 42) fixture.run(key, [touchOp(key)]);
    else if (roll < 43) fixture.apply(shard, encodeShortenHistory(fixture.nowMicros - 50_000));
    else if (roll < 60) fixture.run(key, this.#ops(key), this.#pick(this.#modes));
    else if (roll < 68) commitMicros = this.#twoPhase(key);
    else if (roll < 74) this.#expire(key);
    else if (roll < 86) fixture.apply(shard, encodeTrimVersions(1));
    else if (roll < 88) this.#purge(key);
    else if (roll < 91) fixture.split(key);
    else if (roll < 94) this.#merge();
    else if (roll < 95) this.#changeLimits();
    else if (roll < 98) fixture.apply(shard, encodeDivideVersions([bytes(key), bytes(this.#pick(keys))]));
    else if (roll < 100) this.#flood(key);
    else if (roll < 103) for (let i = 0; i < 20; i++) this.#putAndRecord(key);
    else {
      fixture.other.flush();
      fixture.other.load(shard.group);
    }
    this.#record(commitMicros);
  }

  #putAndRecord(key: string): void {
    this.fixture.put(key, 100);
    this.#record(this.fixture.nowMicros);
  }

  /** Fills more blocks than one command divides or prunes, with versions of keys that the model ignores. */
  #flood(near: string): void {
    const ops = Array.from({ length: 150 }, (_, i) => putOp(`${near}\0\0${i}`, "f".repeat(1_000)));
    for (let i = 0; i < 3; i++) this.fixture.run(`${near}\0\x000`, ops);
  }

  #record(commitMicros: number): void {
    const { fixture } = this;
    for (const [each, changes] of this.#changes) {
      const live = fixture.liveRow(each);
      const row = live && hexOf(live);
      if (row !== changes.at(-1)?.row) changes.push({ micros: commitMicros, row });
    }
  }

  /** From cluster version 11, independent writes of one key have times that the model does not know. */
  get #modes() {
    return this.fixture.node.separatesWrites ? [emptyTxn.mode] : [emptyTxn.mode, "independent" as const];
  }

  #ops(key: string): TxnOp[] {
    const near = keys.filter((other) => this.fixture.shardOf(other) === this.fixture.shardOf(key));
    return [key, this.#pick([key, ...near]), this.#pick([key, ...near])].map((each) =>
      this.#pick<TxnOp>([
        putOp(each, `${this.#random.below(1_000)}`),
        putOp(each, "ttl", 20),
        putOp(each, this.#pick(["a", "b"]).repeat(200), 50),
        deleteOp(each),
        touchOp(each),
      ]),
    );
  }

  /** The commit time is in the shard's past when the part finishes, after a trim. */
  #twoPhase(key: string): number {
    const { fixture } = this;
    const txnId = `t${fixture.nowMicros}`;
    const provenance = { by: "ada", action: "", extent: 1 };
    const prepare = prepareStep(
      txnId,
      { then: [this.#pick([putOp(key, txnId), deleteOp(key)])] },
      { provenance },
    );
    const voted = fixture.write(key, stepOperation(prepare));
    expect(voted?.result?.kind === "evaluated" && decodeCommitResponse(voted.result.response).kind).toBe(
      "voted",
    );
    const commitMicros = fixture.nowMicros + 500;
    fixture.apply(fixture.shardOf(key), encodeTrimVersions(1));
    fixture.write(key, stepOperation({ kind: "finish", txnId, verdict: "then", commitMicros }));
    return commitMicros;
  }

  #expire(key: string): void {
    const { fixture } = this;
    const expiresMs = expiryOfRow(fixture.liveRow(key));
    if (expiresMs * 1_000 <= fixture.nowMicros)
      fixture.apply(
        fixture.shardOf(key),
        encodeExpire({ keyspace: 1, keys: [{ key: bytes(key), expiresMs }] }),
      );
  }

  #purge(from: string): void {
    const end = this.#pick([keyAfter(bytes(from)), bytes("t")]);
    if (this.#random.chance(0.5)) {
      this.fixture.write(from, { kind: "delete", attribution: { by: "", action: "", isPurge: true } });
      this.#record(this.fixture.nowMicros);
      this.#purgedBefore.set(from, this.fixture.nowMicros);
      this.#checkReads();
    }
    for (let at: Uint8Array | undefined = bytes(from); at !== undefined;)
      at = this.fixture.purgeSlice(at, end);
    const stored = this.fixture.versions();
    for (const key of keys.filter((each) => each >= from && Buffer.compare(bytes(each), end) < 0)) {
      // A touch that has left the row as it was is a change too, which only its version shows.
      const keptMicros = stored.findLast((each) => each.key === key)?.micros ?? 0;
      this.#purgedBefore.set(key, Math.max(keptMicros, this.#changes.get(key)?.at(-1)?.micros ?? 0));
      // What precedes the window is left to the sweep.
      const { isActive, sinceMicros } = this.fixture.shardOf(key).versions;
      const left = stored.filter((each) => each.key === key && isActive && each.micros > sinceMicros);
      expect(left.filter(({ previous }) => previous !== undefined)).toEqual([]);
      expect(left.length).toBeLessThanOrEqual(this.fixture.liveRow(key) === undefined ? 0 : 1);
    }
  }

  #merge(): void {
    const { shards } = this.fixture;
    const at = this.#random.below(shards.length);
    const [a, b] = [shards[at], shards[at + this.#pick([-1, 1])]];
    if (a !== undefined && b !== undefined) this.fixture.merge(a, b);
  }

  /** Some shards learn of the change only with the next one. */
  #changeLimits(): void {
    const shards = this.fixture.shards.filter(() => this.#random.chance(0.8));
    this.fixture.setLimits(this.#pick([0, 50, 400, hourMs, hourMs]), this.#pick([65_536, 2 ** 30]), shards);
  }

  check(): void {
    this.#checkReads();
    const stored = this.fixture.versions();
    this.loggedSeen += stored.filter(({ isLogged }) => isLogged).length;
    for (const shard of this.fixture.shards) if (shard.versions.isActive) this.#checkListing(shard, stored);
  }

  /** A listing has each stored version of its window once, with the rows that reads of the past return. */
  #checkListing(shard: ShardStateMachine, stored: ReturnType<HistoryFixture["versions"]>): void {
    const { fixture } = this;
    const { currentDescriptor: range, clockMicros, versions } = shard;
    const window = { earliestMicros: versions.sinceMicros, clockMicros, isNearLimit: false };
    const sinceMicros = this.#pick([0, clockMicros - 30_000]);
    const order = this.#pick(["key", "time"]);
    const listed: string[] = [];
    for (let from: SliceStart | undefined = { key: range.start }; from !== undefined;) {
      const request: object = {
        keyspace: 1,
        from,
        end: range.end,
        limit: 1_000,
        order,
        rows: "both",
        sinceMicros,
      };
      const source = versions.sourceOf(fixture.node.engine, 1);
      const slice = new VersionListing(source, request as never, range, window).read();
      // The rest of a truncated slice needs another request, which a router would send.
      if (slice.isTruncated) return;
      for (const { key, micros, previous, after } of slice.versions) {
        const name = latin1Of(key);
        listed.push(`${name} ${micros}`);
        if (!keys.includes(name) || micros <= (this.#purgedBefore.get(name) ?? 0)) continue;
        const rows = [fixture.rowAt(name, micros - 1), fixture.rowAt(name, micros)];
        expect([previous, after].map((row) => row && hexOf(row))).toEqual(rows);
      }
      from = slice.rest;
    }
    const inWindow = stored.filter(({ micros }) => micros > versions.sinceMicros && micros >= sinceMicros);
    const expected = inWindow.filter(({ key }) => shard.holds(1, bytes(key)));
    expect(listed.sort()).toEqual(expected.map(({ key, micros }) => `${key} ${micros}`).sort());
  }

  #checkReads(): void {
    const { fixture } = this;
    fixture.assertSameReplicas();
    for (const [key, changes] of this.#changes) {
      const { isActive, sinceMicros } = fixture.shardOf(key).versions;
      if (!isActive) continue;
      const times = [sinceMicros, ...changes.flatMap(({ micros }) => [micros - 1, micros])];
      for (const micros of times.filter((each) => each >= sinceMicros)) {
        const row = changes.findLast((change) => change.micros <= micros)?.row;
        const found = fixture.rowAt(key, micros);
        const isErased = found === undefined && micros < (this.#purgedBefore.get(key) ?? 0);
        if (found !== row && !isErased) expect(found, `${key} at ${micros}`).toBe(row);
        if (found !== undefined && found !== changes.at(-1)?.row) this.oldRowsRead += 1;
      }
    }
  }
}

describe("key history against a model (R77, R142)", () => {
  const firstSeed = Number(process.env["SEED"] ?? 1);
  const count = Number(process.env["SEEDS"] ?? (process.env["SEED"] === undefined ? 3 : 1));
  for (let seed = firstSeed; seed < firstSeed + count; seed++) {
    it(`has the state at every time of its window, alike on all replicas (R38): seed ${seed}`, {
      tags: seed > firstSeed ? ["slow"] : [],
    }, () => {
      const model = new Model(seededRandom(seed));
      for (let round = 0; round < 16; round++) {
        if (round === 3) model.fixture.upgrade();
        for (let i = 0; i < 40; i++) model.step();
        model.check();
      }
      // Another seed may switch history off for most of its run.
      if (seed <= 3) expect([model.oldRowsRead > 100, model.loggedSeen > 0]).toEqual([true, true]);
      model.fixture.setLimits(0);
      model.fixture.trimAll();
      expect(model.fixture.versions()).toEqual([]);
      expect(model.fixture.shards.filter(({ versions }) => versions.hasVersions)).toEqual([]);
      model.fixture.assertSameReplicas();
    });
  }
});
