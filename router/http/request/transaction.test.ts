import { expect, it } from "vitest";
import { emptyTxn } from "#proto";
import { fullPermissions, type Permissions, permissionsWithin } from "../auth/access.ts";
import { readOperation } from "./operations.ts";
import { readTransaction } from "./transaction.ts";

const read = (body: unknown, permissions: Permissions = fullPermissions) =>
  readTransaction(
    body,
    { permissions: permissionsWithin(permissions, "app"), valueBytesMax: 100 },
    permissions,
  );
const bytes = (text: string): Buffer => Buffer.from(text);

it("reads keyspaces and ranges", () => {
  const body = {
    if: [
      { keyspace: "a", prefix: "p/", count: 2 },
      { keyspace: "b", key: "k", exists: true },
    ],
    else: [{ get: { keyspace: "c", key: "k" } }],
  };
  expect(read(body)).toEqual({
    ...emptyTxn,
    if: [{ kind: "exists", keyspace: "b", key: bytes("k"), exists: true }],
    counts: [{ keyspace: "a", start: bytes("p/"), end: bytes("p0"), count: 2 }],

    else: [{ kind: "get", keyspace: "c", key: bytes("k") }],
  });
});

it.each([
  [{ prefix: "p" }, "bad_parameter"],
  [{ prefix: "p", count: -1 }, "bad_parameter"],
  [{ prefix: "p", end: "q", count: 0 }, "bad_parameter"],
  [{ key: "p", count: 0 }, "bad_parameter"],
  [{ start: "x".repeat(4097), count: 0 }, "key_too_large"],
  [{ keyspace: 1, count: 0 }, "bad_parameter"],
  [{ keyspace: "_system", count: 0 }, "no_such_keyspace"],
])("rejects the condition %#", (condition, code) => {
  const message = expect.stringMatching(/^if\[0\]: /);
  expect(() => read({ if: [condition] })).toThrow(expect.objectContaining({ code, message }));
});

const restricted: Permissions = {
  ...fullPermissions,
  scopes: [{ level: "write", keyspace: "app", prefix: bytes("p/") }],
};

it.each([
  { if: [{ keyspace: "other", key: "p/k", exists: true }] },
  { if: [{ keyspace: "other", prefix: "p/", count: 0 }] },
  { if: [{ keyspace: "app", prefix: "p", count: 0 }] },
  { if: [{ start: "p/", count: 0 }] },
  { then: [{ delete: { keyspace: "other", key: "p/k" } }] },
  { else: [{ get: { keyspace: "app", key: "q" } }] },
])("a restricted token may not run %j", (body) => {
  expect(() => read(body, restricted)).toThrow(expect.objectContaining({ code: "forbidden" }));
});

it("a restricted token may name its own keyspace and count its own prefix", () => {
  expect(read({ if: [{ keyspace: "app", prefix: "p/", count: 0 }] }, restricted).counts).toHaveLength(1);
});

it("an operation of a batch cannot name a keyspace", () => {
  const { op } = readOperation({ get: { keyspace: "a", key: "k" } }, "", {
    permissions: fullPermissions,
    valueBytesMax: 1,
  });
  expect(op).toMatchObject({ code: "bad_parameter" });
});
