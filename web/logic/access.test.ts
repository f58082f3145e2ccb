import { expect, it } from "vitest";
import type { Grant } from "../api/types.ts";
import { covers, listableScope, permissionsOf } from "./permissions.ts";
import { grantOf, rateFieldsOf, ratesOf } from "./token-form.ts";

const accessOf = (...grants: Grant[]) => ({ ...grants[0], level: grants[0]!.role, grants });
const allowed = (access: Parameters<typeof permissionsOf>[0]): string[] =>
  Object.entries(permissionsOf(access)).flatMap(([name, is]) => (is ? [name] : []));
const app: Grant = { role: "admin", keyspace: "users", prefix: "app/" };

it("permissions come from all grants, and the role of one does not apply to the keys of another", () => {
  expect(allowed(accessOf({ role: "metrics" }))).toEqual([]);
  expect(allowed(accessOf({ role: "metrics" }, app))).toEqual(["readsKeys", "writesKeys"]);
  const mixed = accessOf(app, { role: "read" });
  expect(allowed(mixed)).toEqual(["readsKeys", "seesCluster", "writesKeys"]);
  const writes = (keyspace: string, key: string) => covers(mixed, "write", { keyspace, prefix: "", key });
  expect([writes("users", "app/a"), writes("users", "b"), writes("other", "app/a")]).toEqual([
    true,
    false,
    false,
  ]);
});

it("the key browser stays within a grant", () => {
  const access = accessOf({ role: "metrics" }, app, { role: "read", keyspace: "logs", prefix: "web/" });
  const listed = (keyspace: string, prefix: string) =>
    Object.values(listableScope(access, { keyspace, prefix }));
  expect([listed("logs", "web/1"), listed("logs", ""), listed("default", "web/")]).toEqual([
    ["logs", "web/1"],
    ["logs", "web/"],
    ["users", "app/"],
  ]);
});

it("only an empty field removes a rate or widens a grant", () => {
  expect(ratesOf({ requests: "", bytes: "10 MiB" })).toEqual({ requests_per_s: null, bytes_per_s: 10 << 20 });
  for (const requests of [" ", "0", "1.5", "1e3", "-1", "1 KiB"])
    expect(ratesOf({ requests, bytes: "" })).toMatch(/^Requests per second/);
  for (const bytes of [1_000_001, 3 << 10, 5 * 2 ** 30]) {
    const rates = { requests_per_s: 7, bytes_per_s: bytes };
    expect(ratesOf(rateFieldsOf(rates))).toEqual(rates);
  }
  expect(grantOf({ role: "read", keyspace: " ", prefix: "" })).toEqual({ role: "read", keyspace: " " });
});
