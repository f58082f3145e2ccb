import { expect, it } from "vitest";
import { newControl, withAbortSignal } from "./request-control.ts";

it("a control notifies each listener once, and keeps its first reason", () => {
  const control = newControl();
  const reasons: unknown[] = [];
  for (let i = 0; i < 2; i++)
    control.signal.addEventListener("abort", () => reasons.push(control.signal.reason));
  control.abort("first");
  control.abort("second");
  expect(reasons).toEqual(["first", "first"]);
});

it("the signal for fetch aborts with its control, also if that has aborted earlier", () => {
  const control = newControl();
  const early = withAbortSignal(control).signal;
  expect(early?.aborted).toBe(false);
  control.abort("why");
  expect([early?.reason, withAbortSignal(control).signal?.reason]).toEqual(["why", "why"]);
});
