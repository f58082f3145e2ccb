import { expect, it } from "vitest";
import { decode } from "#proto";
import { identityKey } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { type Member, readIdentity, writeIdentity } from "./identity.ts";

const member = { kind: "member", cluster: "c", name: "n1", nonce: "ab", clusterId: "cd", nodeId: 1 } as const;

it.each([
  { clusterVersion: 4, seen: ["member", "c"] },
  { clusterVersion: 5, seen: ["joining", "version 5 or later (start a newer build)"] },
])("R11: at cluster version $clusterVersion, released builds read $seen", ({ clusterVersion, seen }) => {
  const engine = openMemory(new MemoryDisk());
  const identity: Member = { ...member, clusterVersion };
  writeIdentity(engine, identity, () => {});
  expect((decode(engine.get("meta", identityKey)!) as unknown[]).slice(0, 2)).toEqual(seen);
  expect(readIdentity(engine)).toMatchObject(identity);
});
