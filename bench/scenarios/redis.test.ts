import { describe, expect, it } from "vitest";
import { figuresIn } from "./redis.ts";

const head =
  '"test","rps","avg_latency_ms","min_latency_ms","p50_latency_ms","p95_latency_ms","p99_latency_ms","max_latency_ms"';

describe("the output of redis-benchmark", () => {
  it("is parsed", () => {
    const csv = `${head}\n"SET","2949.85","12.500","0.800","12.287","20.1","38.175","40.2"\n`;
    expect(figuresIn(csv, "SET")).toEqual({ perSecond: 2949.85, p50Ms: 12.287, p99Ms: 38.175 });
  });

  it.each([
    `${head}\n"GET","1","1","1","1","1","1","1"\n`,
    `${head}\nError from server: CLUSTERDOWN no leader\n`,
  ])("is rejected without figures: %j", (csv) => {
    expect(() => figuresIn(csv, "SET")).toThrow("redis-benchmark failed");
  });
});
