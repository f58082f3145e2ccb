import { expect, it } from "vitest";
import { encode, encodeCommitStep, escapeKey, keyspaceRow, metaTags, ProtocolError } from "#proto";
import type { Engine } from "#storage";
import { clientPageRow } from "../dedup/clients/page.ts";
import { decodeRecord, idOfRow } from "../dedup/idempotency/record-row.ts";
import { pageRow } from "../dedup/sessions/page.ts";
import { bytesBeforeChunk } from "../store/change-log.ts";
import { dataRange } from "../store/owned-rows.ts";
import { PastRows } from "../store/past-rows.ts";
import { stateParts, stateRow } from "../store/state-rows.ts";
import { expiryRow, readExpiryRow } from "../store/ttl-index.ts";
import { undoRows } from "../store/undo.ts";
import { bytes } from "../testing/commit-steps.ts";
import { ReplicaFixture, testDescriptor, testSession, writeRows } from "../testing/replica-fixture.ts";

const group = testDescriptor.id;
const key = bytes("k");
const laterFormat = Buffer.alloc(32, 2);
const forget = encodeCommitStep({ kind: "forget", txnIds: [] });
const legacyRow = keyspaceRow(metaTags.shardDedup, 1, Buffer.concat([escapeKey(key), Buffer.alloc(14)]));
const unterminated = (tag: number): Uint8Array => keyspaceRow(tag, 1, bytes("kkkkkkkkkk"));
const legacyValue = (kind: number): Uint8Array => Buffer.concat([Buffer.of(kind), Buffer.alloc(16)]);

function put(engine: Engine, row: Uint8Array, value: Uint8Array): void {
  writeRows(engine, (tx) => tx.put("meta", row, value));
}

it.each<[message: string, row: Uint8Array, value: Uint8Array]>([
  ["shard clock", stateRow(group, stateParts.clock), key],
  ["session page: unknown format", pageRow(group, testSession, 0), laterFormat],
  ["client session page: unknown format", clientPageRow(group, testSession, 0), laterFormat],
  ["not a prepare", stateRow(group, stateParts.parts), encode([1, key, forget])],
  ["too short", unterminated(metaTags.shardDedup), legacyValue(1)],
  ["cannot hold a transaction", legacyRow, legacyValue(5)],
  ["unknown kind", legacyRow, legacyValue(99)],
])("R11: a replica does not open with a row that it cannot read: %s", (message, row, value) => {
  const replica = new ReplicaFixture();
  put(replica.engine, row, value);
  expect(() => replica.reload()).toThrow(message);
});

it("R11: a row that is read on demand throws if it is malformed", () => {
  const { engine } = new ReplicaFixture();
  put(engine, unterminated(metaTags.shardUndo), key);
  for (const read of [
    () => decodeRecord(laterFormat),
    () => idOfRow(unterminated(metaTags.shardIdempotency)),
    () => bytesBeforeChunk(laterFormat),
    () => readExpiryRow(expiryRow(1, key), key),
    () => new PastRows(engine, undoRows, 1, 1).scan(dataRange(testDescriptor), { limit: 10 }),
  ])
    expect(read).toThrow(ProtocolError);
});
