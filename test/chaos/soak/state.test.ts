import { expect, it } from "vitest";
import { differingKeys } from "./state.ts";

it("finds each kind of difference between two states, and ignores expired keys", () => {
  const row = { digest: 1, contentType: "text/plain", expiresMs: 900_000 };
  const expected = {
    same: row,
    value: row,
    type: row,
    expiry: row,
    lost: row,
    expired: { ...row, expiresMs: 1 },
  };
  const found = {
    same: row,
    value: { ...row, digest: 2 },
    type: { ...row, contentType: "application/json" },
    expiry: { ...row, expiresMs: 800_000 },
    added: row,
  };
  const keys = differingKeys(new Map(Object.entries(expected)), new Map(Object.entries(found)), 100_000);
  expect(keys).toEqual(["value", "type", "expiry", "lost", "added"]);
});
