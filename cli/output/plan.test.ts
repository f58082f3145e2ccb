import { expect, it } from "vitest";
import { planText } from "./plan.ts";

it("a plan says when its time is an assumption", () => {
  const plan = { steps: [{ bytes: 1 }], eta_ms: 4_000 };
  expect(planText(plan, false)).toContain("about 4.0 s\n");
  expect(planText({ ...plan, eta_assumed: true }, false)).toContain(
    "about 4.0 s (assumed, not yet measured)\n",
  );
});
