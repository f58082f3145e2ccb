import { expect, it } from "vitest";
import { Problem } from "../api/problem.ts";
import { readGroups } from "./batch-groups.ts";
import type { Operation } from "./operations.ts";

const put = (key: string, more = {}): Operation => ({
  name: "put",
  op: { kind: "put", key: Buffer.from(key), value: Buffer.of(), contentType: "", ...more },
});

it("divides a batch into consecutive groups", () => {
  const [a, b, c] = [put("a"), put("b"), put("c", { value: Buffer.alloc(2 ** 20) })];
  expect(readGroups("2.1", [a, b, c]).map(({ start, ops }) => [start, ops.length])).toEqual([
    [0, 2],
    [2, 1],
  ]);
});

it.each<[string, string, Operation]>([
  ["", "from 1 to 250", put("b")],
  ["2.0", "from 1 to 250", put("b")],
  ["1,1", "from 1 to 250", put("b")],
  ["251", "from 1 to 250", put("b")],
  ["1", "add up", put("b")],
  ["1.1", "different key", put("a")],
  ["2", "without a lease", put("b", { lease: "0" })],
  ["2", "or deletes", { name: "get", op: { kind: "get", key: Buffer.of(1) } }],
  ["2", "only puts or only deletes", { name: "delete", op: { kind: "delete", key: Buffer.of(1) } }],
  ["2", "ops[1] is invalid: no access", { name: "put", op: new Problem("forbidden", "no access") }],
  ["2", "1048576 bytes", put("b", { value: Buffer.alloc(2 ** 20) })],
])("R12: rejects groups=%s: %s", (sizes, reason, second) => {
  expect(() => readGroups(sizes, [put("a"), second])).toThrow(reason);
});

it("R122: the writes of one key can be one group, whatever their kinds", () => {
  const increment = { name: "increment", op: { kind: "increment", key: Buffer.from("a"), by: 1 } } as const;
  expect(readGroups("3", [put("a"), increment, put("a")])).toMatchObject([{ start: 0, ops: { length: 3 } }]);
});
