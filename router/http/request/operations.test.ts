import { describe, expect, it } from "vitest";
import type { Code, TxnOp, TxnOpSuccess } from "#proto";
import { Problem } from "../api/problem.ts";
import { fullPermissions, type Scope } from "../auth/access.ts";
import { resultFields } from "../handlers/results.ts";
import { bytesIn, jsonOfBytes } from "./byte-values.ts";
import { readOperation } from "./operations.ts";

const rules = { permissions: fullPermissions, valueBytesMax: 10 };
const key = Buffer.from("k");
const value = Buffer.from("v");

describe("parsing an operation", () => {
  it.each<{ from: object; to: TxnOp }>([
    {
      from: { put: { key: "k", value: "v" } },
      to: { kind: "put", key, value, contentType: "application/octet-stream" },
    },
    {
      from: {
        put: {
          key: { base64: "aw==" },
          value: { base64: "dg" },
          content_type: "a/b",
          ttl: "2s",
          if_revision: 0,
        },
      },
      to: {
        kind: "put",
        key,
        value,
        contentType: "a/b",
        lifetime: { kind: "for", ms: 2_000 },
        condition: { match: [0] },
      },
    },
    { from: { get: { key: "é" } }, to: { kind: "get", key: Buffer.from([0xc3, 0xa9]) } },
    { from: { get: { key: new Uint8Array([0xff]) } }, to: { kind: "get", key: new Uint8Array([0xff]) } },
    { from: { delete: { key: "k" } }, to: { kind: "delete", key } },
    {
      from: { delete: { key: "k", if_revision: 9 } },
      to: { kind: "delete", key, condition: { match: [9] } },
    },
    { from: { increment: { key: "k", by: -2 } }, to: { kind: "increment", key, by: -2 } },
    {
      from: { increment: { key: "k", by: 1, ttl: "1d" } },
      to: { kind: "increment", key, by: 1, ttlMs: 86_400_000 },
    },
    {
      from: { touch: { key: "k", ttl: "5ms" } },
      to: { kind: "touch", key, lifetime: { kind: "for", ms: 5 } },
    },
  ])("$from", ({ from, to }) => {
    expect(readOperation(from, "it", rules)).toEqual({ name: to.kind, op: to });
  });

  const long = "x".repeat(4_097);
  it.each<{ from: object; code: Code; detail?: string }>([
    { from: { put: null }, code: "bad_request" },
    { from: { get: "k" }, code: "bad_request" },
    { from: { get: {} }, code: "bad_parameter", detail: '"key"' },
    { from: { get: { key: 5 } }, code: "bad_parameter", detail: '"key"' },
    { from: { get: { key: "\ud800" } }, code: "bad_parameter", detail: '"key"' },
    { from: { get: { key: { base64: "a" } } }, code: "bad_parameter", detail: '"key"' },
    { from: { get: { key: { base64: "*" } } }, code: "bad_parameter", detail: '"key"' },
    { from: { get: { key: { base64: "aw==", more: 1 } } }, code: "bad_parameter", detail: '"key"' },
    { from: { get: { key: "" } }, code: "key_empty" },
    { from: { get: { key: long } }, code: "key_too_large" },
    { from: { get: { key: "k", ttl: "1s" } }, code: "bad_parameter", detail: '"ttl"' },
    { from: { put: { key: "k" } }, code: "bad_parameter", detail: '"value"' },
    { from: { put: { key: "k", value: "12345678901" } }, code: "value_too_large" },
    { from: { put: { key: "k", value: "v", ttl: "0s" } }, code: "bad_parameter", detail: '"ttl"' },
    { from: { put: { key: "k", value: "v", keep_ttl: 1 } }, code: "bad_parameter", detail: '"keep_ttl"' },
    {
      from: { put: { key: "k", value: "v", keep_ttl: true, ttl: "1s" } },
      code: "bad_parameter",
      detail: '"keep_ttl"',
    },
    { from: { put: { key: "k", value: "v", ttl: 5 } }, code: "bad_parameter", detail: '"ttl"' },
    {
      from: { put: { key: "k", value: "v", if_revision: -1 } },
      code: "bad_parameter",
      detail: "if_revision",
    },
    { from: { put: { key: "k", value: "v", if_revision: "1" } }, code: "bad_parameter" },
    { from: { put: { key: "k", value: "v", content_type: "a\nb" } }, code: "bad_parameter" },
    { from: { put: { key: "k", value: "v", content_type: "a".repeat(129) } }, code: "bad_parameter" },
    { from: { increment: { key: "k" } }, code: "bad_parameter", detail: '"by"' },
    { from: { increment: { key: "k", by: 2 ** 53 } }, code: "bad_parameter", detail: '"by"' },
    { from: { increment: { key: "k", by: 1.5 } }, code: "bad_parameter", detail: '"by"' },
    { from: { touch: { key: "k" } }, code: "bad_parameter", detail: '"ttl"' },
  ])("invalid fields: $code $detail", ({ from, code, detail = "" }) => {
    const { op } = readOperation(from, "it", rules);
    expect(op).toBeInstanceOf(Problem);
    expect(op).toMatchObject({ code, message: expect.stringContaining(detail) });
  });

  it.each([
    [null],
    ["get"],
    [[]],
    [{}],
    [{ get: { key: "k" }, put: {} }],
    [{ scan: {} }],
    [JSON.parse('{"__proto__":{"key":"k"}}')],
    [new Uint8Array(3)],
  ])("%j is not an operation", (from) => {
    expect(() => readOperation(from, "ops[3]", rules)).toThrow(/^ops\[3\] must be an object with one of/);
  });

  it.each<{ scope: Scope; good: readonly string[] }>([
    { scope: { level: "read" }, good: ["get"] },
    { scope: { level: "write" }, good: ["put", "get", "delete", "increment", "touch"] },
    { scope: { level: "write", prefix: Buffer.from("other/") }, good: [] },
  ])("$scope.level: what the token allows", ({ scope, good }) => {
    const permissions = { ...fullPermissions, scopes: [scope] };
    const all = [
      { put: { key: "k", value: "v" } },
      { get: { key: "k" } },
      { delete: { key: "k" } },
      { increment: { key: "k", by: 1 } },
      { touch: { key: "k", ttl: "1s" } },
    ].map((operation) => readOperation(operation, "it", { ...rules, permissions }));
    const allowed = all.filter(({ op }) => !(op instanceof Problem)).map(({ name }) => name);
    expect(allowed).toEqual(good);
    for (const { op } of all) if (op instanceof Problem) expect(op.code).toBe("forbidden");
  });
});

describe("the result of an operation", () => {
  const expiresMs = 1_700_000_000_000;
  const expires = "2023-11-14T22:13:20.000Z";
  it.each<{ result: TxnOpSuccess; want: object }>([
    { result: { kind: "put", revision: 5 }, want: { revision: 5 } },
    { result: { kind: "absent" }, want: { value: null, revision: 0 } },
    {
      result: { kind: "found", stored: { revision: 5, contentType: "a/b", value } },
      want: { value: "v", revision: 5, content_type: "a/b" },
    },
    {
      result: {
        kind: "found",
        stored: { revision: 5, contentType: "a/b", value: Buffer.of(0xff), expiresMs },
      },
      want: { value: { base64: "/w==" }, revision: 5, content_type: "a/b", expires },
    },
    { result: { kind: "deleted", deleted: false, revision: 5 }, want: { deleted: false, revision: 5 } },
    { result: { kind: "counted", value: -1, revision: 5 }, want: { value: -1, revision: 5 } },
    {
      result: { kind: "counted", value: 1, revision: 5, expiresMs },
      want: { value: 1, revision: 5, expires },
    },
    { result: { kind: "touched", revision: 5, expiresMs }, want: { revision: 5, expires } },
  ])("$result.kind", ({ result, want }) => {
    expect(resultFields(result, jsonOfBytes)).toEqual(want);
  });

  it.each([["", "a\0b", "\ufeffwith a mark", "日本", "\u{1f600}"]])(
    "text survives a round trip: %j",
    (...texts) => {
      for (const text of texts) expect(jsonOfBytes(bytesIn(text)!)).toBe(text);
    },
  );
});
