import { expect, it } from "vitest";
import { Register } from "./register.ts";

it("permits the last acknowledged write and those with an unknown outcome, and no other result", () => {
  const register = new Register();
  register.recordWrite("overwritten", "acknowledged");
  register.recordWrite("delayed", "unknown");
  register.recordWrite("latest", "acknowledged");
  register.recordWrite("rejected", "not applied");
  const results = ["overwritten", "delayed", "latest", "rejected", "never written", undefined];
  expect(results.filter((value) => register.permits(value))).toEqual(["delayed", "latest"]);
});
