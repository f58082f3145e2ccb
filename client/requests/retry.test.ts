import { expect, it } from "vitest";
import { addressOf, planRetry, type Retryable, type RetryPlan } from "./retry.ts";

const start: RetryPlan = { addresses: 3, first: 1, endMs: 10_000, rotation: 0, rounds: 0, stepMs: Infinity };
const busy = { code: "too_busy", retryAfterMs: 300 } as const;
const limited = { code: "rate_limited", retryAfterMs: 300 } as const;

type Row = [name: string, plan: Partial<RetryPlan>, failure: Partial<Retryable>];

/** The attempt has taken 100 ms and failed at 1,000 ms. The jitter halves each backoff. */
function decide(plan: Row[1], failure: Row[2]): RetryPlan | undefined {
  const whole: Retryable = { code: "unavailable", retryAfterMs: 0, ...failure };
  return planRetry({ ...start, ...plan }, whole, 100, 1_000, (ms) => ms / 2);
}

it.each<[...Row, next: Partial<RetryPlan> & { at?: number }]>([
  ["the next address follows at once", {}, {}, { at: 2, waitMs: 0, rounds: 0 }],
  ["the addresses wrap around", { rotation: 1 }, {}, { at: 0, waitMs: 0 }],
  ["a round ends with a backoff", { rotation: 2 }, {}, { at: 1, waitMs: 25, rounds: 1 }],
  ["the backoff doubles", { rotation: 5, rounds: 1 }, {}, { waitMs: 50, rounds: 2 }],
  ["the backoff has a limit", { rotation: 29, rounds: 9 }, {}, { waitMs: 500 }],
  ["a single address is a round", { addresses: 1 }, {}, { at: 0, waitMs: 25 }],
  ["a busy address delays no other", {}, busy, { waitMs: 0, retryAtMs: { 1: 1_300 } }],
  ["a busy address delays its own retry", { rotation: 2, retryAtMs: { 1: 1_200 } }, {}, { waitMs: 200 }],
  ["a single busy address is awaited", { addresses: 1 }, busy, { waitMs: 300 }],
  ["a token's rate delays all addresses", {}, limited, { at: 2, waitMs: 300, rounds: 1 }],
  ["a hedged attempt's address is passed", {}, { attempt: 1 }, { at: 0, rotation: 2 }],
  ["hedges at one address count once", { addresses: 1 }, { attempt: 2 }, { rotation: 1 }],
  ["a late response doubles the step", { stepMs: 199 }, { problem: {} }, { stepMs: 398 }],
  ["an early response keeps the step", { stepMs: 200 }, { problem: {} }, { stepMs: 200 }],
  ["no response keeps the step", { stepMs: 100 }, { code: "timeout" }, { stepMs: 100 }],
  ["R144: a late timeout ends the shares", { endMs: 1_300 }, { problem: {} }, { isSlow: true }],
  ["an early one keeps them", {}, { problem: {} }, { isSlow: false }],
  ["an outage keeps them", { endMs: 1_300 }, { problem: {}, unavailableShard: 7 }, { isSlow: false }],
  ["a silent address keeps them", { endMs: 1_300 }, { code: "timeout" }, { isSlow: false }],
  ["the last millisecond is used", { endMs: 1_001 }, {}, { waitMs: 0 }],
  ["a third attempt may be short", { rotation: 1, endMs: 1_001 }, busy, { waitMs: 0 }],
  ["a fourth attempt has enough time", { rotation: 2, endMs: 1_326 }, busy, { waitMs: 25 }],
])("the call continues: %s", (_, plan, failure, expected) => {
  const next = decide(plan, failure);
  expect(next && { ...next, at: addressOf(next) }).toMatchObject(expected);
});

it.each<Row>([
  ["its time is over", { endMs: 1_000 }, {}],
  ["an attempt with all its time has timed out", { endMs: 1_010, isSlow: true }, { problem: {} }],
  ["the backoff would outlast it", { rotation: 2, endMs: 1_025 }, {}],
  ["the token's rate would outlast it", { endMs: 1_300 }, limited],
  ["a fourth attempt would turn too_busy into a timeout", { rotation: 2, endMs: 1_325 }, busy],
])("the call ends: %s", (_, plan, failure) => {
  expect(decide(plan, failure)).toBeUndefined();
});
