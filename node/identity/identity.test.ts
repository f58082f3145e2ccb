import { expect, it } from "vitest";
import { decode, encode, metaTags } from "#proto";
import { MemoryDisk, openMemory } from "#storage/testing";
import { decodeIdentity, encodeIdentity, type Member, readIdentity, writeIdentity } from "./identity.ts";

const key = Uint8Array.of(metaTags.node);
const member: Member = {
  kind: "member",
  cluster: "c",
  name: "n1",
  nonce: "ab",
  clusterId: "cd",
  nodeId: 1,
  clusterVersion: 5,
};
const fields = ["member", "c", "n1", "ab", "cd", 1, null, 5, null];
const row = encode(fields);

/** The wrapper of release 8f93904: version 4 in RocksDB, and version 5 from that cluster version on. */
function wrap(version: number, inner: Uint8Array | null): Uint8Array {
  return encode(["joining", `version ${version} or later (start a newer build)`, "", "", inner]);
}

it("stores the identity row without a wrapper", () => {
  const engine = openMemory(new MemoryDisk());
  writeIdentity(engine, member, () => {});
  expect(decode(engine.get("meta", key)!)).toEqual(fields);
});

it("R11: reads the terms of --bootstrap as the charter of a sole founder, and stores that", () => {
  // The row above, with the terms [1, 3, "range", 1000, false, true, true].
  const stored = "99a66d656d626572a163a26e31a26162a2636401" + "970103a572616e6765cd03e8c2c3c3" + "05c0";
  const identity = decodeIdentity(Buffer.from(stored, "hex"));
  const layout = { shards: 1, replicas: 3, partition: "range", prefersRange: true };
  const terms = { ...layout, expect: 1, supports: 5, historyMs: 1_000, prefersHistory: true };
  const charter = { secret: "ab", terms, founders: [{ id: 1, name: "n1", nonce: "ab" }] };
  expect(identity).toMatchObject({ ...member, charter });
  expect(decodeIdentity(encodeIdentity(identity))).toEqual(identity);
});

it.each([
  { name: "a plain row", stored: row, identity: member },
  { name: "a row in RocksDB's wrapper", stored: wrap(4, row), identity: member },
  { name: "a row in the wrapper of cluster version 5", stored: wrap(5, row), identity: member },
  { name: "a row in both wrappers", stored: wrap(4, wrap(5, row)), identity: member },
  {
    name: "the empty wrapper of a directory without an identity",
    stored: wrap(4, null),
    identity: undefined,
  },
])("R11: reads $name", ({ stored, identity }) => {
  const engine = openMemory(new MemoryDisk());
  const batch = engine.batch();
  batch.put("meta", key, stored);
  engine.write(batch, { sync: true }, () => {});
  expect(readIdentity(engine)).toEqual(identity);
});
