import { expect, it } from "vitest";
import type { Reply } from "../transport/http.ts";
import { Leaders } from "./leaders.ts";

/** Makes `calls` calls, `gapMs` apart. @returns how often the routes were requested */
function fetches(calls: number, gapMs: number): number {
  let [nowMs, count] = [0, 0];
  const get = () => {
    count += 1;
    return new Promise<Reply>(() => {});
  };
  const leaders = new Leaders({ addresses: 3, nowMs: () => nowMs, get });
  for (; calls > 0; calls--, nowMs += gapMs) leaders.routeOf("/v1/kv/a", nowMs);
  return count;
}

it("fetches the routes of a client with few calls once per 500 of them", () => {
  expect(fetches(49, 1_000)).toBe(0);
  expect(fetches(549, 1_000)).toBe(1);
  expect(fetches(550, 1_000)).toBe(2);
});

it("fetches the routes of a busy client every ten seconds", () => {
  expect(fetches(25_000, 1)).toBe(3);
});
