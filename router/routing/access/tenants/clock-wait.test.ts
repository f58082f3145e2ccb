import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { ClockWait } from "./clock-wait.ts";

it("R112: holds requests in their order while the time is in doubt, up to their timeouts and a limit", () => {
  let isInDoubt = true;
  const clock = Object.assign(new VirtualClock(), { isInDoubt: () => isInDoubt });
  const wait = new ClockWait(clock);
  const events: string[] = [];
  const hold = (name: string, timeoutMs: number, bytes = 0) => {
    const reject = ({ outcome }: { outcome?: string }) => events.push(`${name} ${outcome}`);
    const request = {
      work: "write",
      isRenewal: false,
      patienceMs: () => timeoutMs,
      start() {},
      reject,
    } as const;
    wait.hold(request, bytes, () => events.push(name));
  };
  hold("first", 5_000);
  hold("impatient", 100);
  hold("large", 5_000, 2 ** 27);
  hold("beyond", 5_000);
  clock.advance(1_000);
  expect(events.splice(0)).toEqual(["beyond not_applied", "impatient not_applied"]);
  isInDoubt = false;
  expect(wait.isHolding).toBe(true);
  clock.advance(100);
  expect([events, wait.isHolding]).toEqual([["first", "large"], false]);
});
