/** Logs and idempotency records hold the pinned bytes, so never change an expected value. */
import { describe, expect, it } from "vitest";
import { encode, ProtocolError } from "../codec/msgpack.ts";
import { timeMicrosMax } from "../times.ts";
import {
  commandAttribution,
  commandFingerprint,
  decodeCommand,
  decodeWrite,
  encodeCommand,
  type KvCommand,
  type KvOperation,
} from "./command.ts";
import { type CommitResponse, decodeCommitResponse, encodeCommitResponse } from "./commit-response.ts";
import { type CommitStep, decodeCommitStep, encodeCommitStep } from "./commit-step.ts";
import { extentOf, extents } from "./provenance.ts";
import { decodeSettle, encodeSettle } from "./settle.ts";
import { decodeNoop, encodeNoop } from "./shard-command.ts";
import { emptyTxn, encodeTxn } from "./txn.ts";

const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
const bytesOf = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, "hex"));
const text = (value: string): Uint8Array => new Uint8Array(Buffer.from(value));

const key = text("k");
const address = { keyspace: 9, key };
const commitMicros = 1_800_000_000_000_001;
const provenance = { by: "ada", action: "x", extent: 3 };
const part = { txn: emptyTxn, ranges: [], positions: { then: [], else: [] } };
const common = { txnId: "t", ticket: 1, priority: 2, hasElse: false, part, provenance };
const prepare = { kind: "prepare", ...common, home: address, isSole: true } as const;
const decide = {
  kind: "decide",
  ...common,
  votes: { holds: true, then: { readBytes: 0 }, else: { readBytes: 0 } },
  parts: [address],
  fingerprint: { length: 1, checksum: 2 },
  votedMicros: commitMicros - 1,
} as const;
const finish = { kind: "finish", txnId: "t", verdict: "then", commitMicros } as const;

describe("R11: the bytes of", () => {
  it.each<[string, CommitStep, string]>([
    ["a prepare with a provenance", prepare, "9c01a1740102c2c09090909209c4016bc393a3616461a17803"],
    [
      "a decide with the votes' clock",
      decide,
      "9f02a1740102c2c090909095c300c000c0919209c4016b010293a3616461a17803cf0006651728988000",
    ],
    ["a finish with a commit time", finish, "9503a17401c2cf0006651728988001"],
    ["such a finish without a receipt", { ...finish, skipsReceipt: true }, "9503a17401c3cf0006651728988001"],
  ])("%s", (_, step, hex) => {
    expect(hexOf(encodeCommitStep(step))).toBe(hex);
    expect(decodeCommitStep(bytesOf(hex))).toEqual(step);
  });

  const receipt = { at: [], results: [] };
  it.each<[string, CommitResponse, string]>([
    [
      "a decision with a commit time",
      { kind: "decided", txnId: "t", succeeded: true, verdict: "then", parts: [], receipt, commitMicros },
      "9811a174c301c090929090cf0006651728988001",
    ],
    [
      "a resolution with a commit time",
      { kind: "resolved", verdict: "else", commitMicros },
      "931502cf0006651728988001",
    ],
  ])("%s", (_, response, hex) => {
    expect(hexOf(encodeCommitResponse(response))).toBe(hex);
    expect(decodeCommitResponse(bytesOf(hex))).toEqual(response);
  });

  it("a settle with a commit time", () => {
    const hex = "954ca174c4016b01cf0006651728988001";
    expect(hexOf(encodeSettle({ ...finish, key }))).toBe(hex);
    expect(decodeSettle(bytesOf(hex))).toEqual({ ...finish, key });
  });

  it("a no-op, with and without a floor", () => {
    const hexes = ["9140", "9240cf0006651728988001"];
    expect([encodeNoop(), encodeNoop(commitMicros)].map(hexOf)).toEqual(hexes);
    expect(hexes.map((hex) => decodeNoop(bytesOf(hex)))).toEqual([undefined, commitMicros]);
  });
});

describe("R12: a decoder rejects", () => {
  it.each<[string, CommitStep]>([
    ["an author with a space", { ...prepare, provenance: { ...provenance, by: "a b" } }],
    ["an author outside ASCII", { ...prepare, provenance: { ...provenance, by: "é" } }],
    ["an action of 65 characters", { ...decide, provenance: { ...provenance, action: "x".repeat(65) } }],
    ["an extent above 16 bits", { ...prepare, provenance: { ...provenance, extent: 0x10000 } }],
    ["a negative clock", { ...decide, votedMicros: -1 }],
    ["a clock after the year 2112", { ...decide, votedMicros: timeMicrosMax + 1 }],
    ["a commit time with a fraction", { ...finish, commitMicros: 1.5 }],
    ["a commit time after the year 2112", { ...finish, commitMicros: timeMicrosMax + 1 }],
  ])("%s", (_, step) => {
    expect(() => decodeCommitStep(encodeCommitStep(step))).toThrow(ProtocolError);
  });

  it.each([-1, timeMicrosMax + 1, "now"])("the floor %s", (floor) => {
    expect(() => decodeNoop(encode([64, floor]))).toThrow(ProtocolError);
  });
});

describe("a write with an attribution", () => {
  const attribution = { by: "ada", action: "undo-1" };
  const commandOf = (operation: KvOperation): KvCommand => ({
    version: 3,
    keyspace: 1,
    key,
    operation,
    attempt: { session: "00000000000000a1", sequence: 1, lowestUnanswered: 1, deadlineMicros: 7 },
  });
  const put = { kind: "put", value: text("v"), contentType: "a/b" } as const;
  const body = encodeTxn({ ...emptyTxn, then: [{ kind: "delete", key }] }, (same) => same);
  const client = { session: "00000000000000b2", sequence: 2, lowestUnanswered: 1, startedMs: 5 };
  const keyed = { id: "once", fingerprint: { length: 1, checksum: 2 } };

  it("R11: has these bytes", () => {
    expect(hexOf(encodeCommand(commandOf({ ...put, attribution })))).toBe(
      "010801000100000000000000000000a1030000000000000007000000000000000100000000000100000000006b0361646106756e646f2d3103612f6276",
    );
  });

  it.each<[string, KvOperation]>([
    ["a put", put],
    ["a conditional put with an idempotency key", { ...put, condition: { match: [4] }, keyed }],
    ["a conditional delete of a client session", { kind: "delete", condition: { match: "any" }, client }],
    ["a transaction with an idempotency key", { kind: "txn", body, id: "once" }],
    ["a transaction of a client session", { kind: "txn", body, client }],
  ])("R22: keeps the fields and the fingerprint of %s", (_, operation) => {
    const command = commandOf({ ...operation, attribution });
    const bytes = new Uint8Array(encodeCommand(command));
    const plain = encodeCommand(commandOf(operation));
    expect(decodeCommand(bytes)).toEqual(command);
    expect(commandFingerprint(decodeWrite(bytes))).toEqual(commandFingerprint(decodeWrite(plain)));
    expect(commandAttribution(plain)).toEqual({ by: "", action: "" });
  });

  it("R12: is rejected if it is cut off anywhere", () => {
    const bytes = encodeCommand(commandOf({ kind: "delete", keyed, attribution }));
    for (let length = 0; length < bytes.length; length++)
      expect(() => decodeWrite(bytes.subarray(0, length)), `${length} bytes`).toThrow(ProtocolError);
  });

  it.each(["a b", "é", "x".repeat(65)])("R12: is rejected with the author %s", (by) => {
    const command = commandOf({ ...put, attribution: { by, action: "" } });
    expect(() => decodeWrite(encodeCommand(command))).toThrow("invalid attribution");
  });
});

describe("an extent", () => {
  it.each([
    [["a/1"], extents.oneKey],
    [["a/1", "a/1"], extents.oneKey],
    [["a/1", "a/2"], 3],
    [["a/1", "a/12", "a/"], 3],
    [["a", "b"], 1],
  ])("of %j is %i", (keys, extent) => {
    expect(extentOf(keys.map(text))).toBe(extent);
  });

  it("ignores the slots of encoded keys", () => {
    expect(extentOf(["01a/1", "27a/2"].map(text), 2)).toBe(extentOf(["a/1", "a/2"].map(text)));
  });
});
