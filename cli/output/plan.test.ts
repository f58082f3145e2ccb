import { expect, it } from "vitest";
import { emptyPlan } from "../testing/documents.ts";
import { planText } from "./plan.ts";

const step = {
  shard: 2,
  action: "move",
  from: "n1",
  to: "n2",
  reason: "balance",
  bytes: 1,
  eta_ms: 1,
} as const;

it("a plan says when its time is an assumption", () => {
  const plan = { ...emptyPlan, steps: [step], eta_ms: 4_000 };
  expect(planText(plan, false)).toContain("about 4.0 s\n");
  expect(planText({ ...plan, eta_assumed: true }, false)).toContain(
    "about 4.0 s (assumed, not yet measured)\n",
  );
});

it("shows the imbalance of what a plan balances, and none that it does not change", () => {
  const steps = [{ ...step, split_from: 1 }];
  const imbalance = { of: "leaders", before: 2.571, after: 0.5 } as const;
  expect(planText({ ...emptyPlan, steps, imbalance }, false)).toMatch(
    /2 \(new, from 1\).*imbalance of leaders 257.1 % → 50.0 %/s,
  );
  expect(planText({ ...emptyPlan, steps, imbalance: { ...imbalance, after: 2.571 } }, false)).not.toContain(
    "imbalance",
  );
  expect(planText({ ...emptyPlan, imbalance, reason: "nothing to do" }, false)).toBe("nothing to do\n");
});
