import { expect, it } from "vitest";
import { planText } from "./plan.ts";

it("a plan says when its time is an assumption", () => {
  const plan = { steps: [{ bytes: 1 }], eta_ms: 4_000 };
  expect(planText(plan, false)).toContain("about 4.0 s\n");
  expect(planText({ ...plan, eta_assumed: true }, false)).toContain(
    "about 4.0 s (assumed, not yet measured)\n",
  );
});

it("shows the imbalance of what a plan balances, and none that it does not change", () => {
  const steps = [{ shard: 2, split_from: 1 }];
  const imbalance = { of: "leaders", before: 2.571, after: 0.5 } as const;
  expect(planText({ steps, imbalance }, false)).toMatch(
    /2 \(new, from 1\).*imbalance of leaders 257.1 % → 50.0 %/s,
  );
  expect(planText({ steps, imbalance: { ...imbalance, after: 2.571 } }, false)).not.toContain("imbalance");
  expect(planText({ imbalance, reason: "nothing to do" }, false)).toBe("nothing to do\n");
});
