import { describe, expect, it } from "vitest";
import { HostHarness } from "../testing/harness.ts";
import { LogAge } from "./log-age.ts";
import { LogStore } from "./log-store.ts";

it("an entry is old only once enough bytes were written after all replicas had it", () => {
  const age = new LogAge();
  const writtenBytes = [500, 599, 600, 650, 700, 5_000];
  const oldAt = (bytes: number, at: number): number => {
    age.replicated(at + 1);
    return age.oldIndex(bytes, 100);
  };
  expect(writtenBytes.map(oldAt)).toEqual([0, 0, 1, 1, 3, 5]);
});

describe("a small log next to a busy one (R9)", () => {
  /** How many of the 20 entries each healthy node still has. */
  function keptEntries(fault?: "down" | "lagging"): number[] {
    const h = new HostHarness({
      limits: { compactLogBytes: 2_000 },
      tap: (_, transport) => {
        const send = transport.send.bind(transport);
        if (fault === "lagging")
          transport.send = (to, ...rest) => (to === "3" ? "queued" : send(to, ...rest));
        return transport;
      },
    });
    for (const group of [1, 2]) h.create(group, [1, 2, 3]);
    h.run(3_000);
    if (fault === "down") h.crash(3);
    h.run(3_000);
    for (let i = 0; i < 20; i++) {
      h.put(1, "small");
      h.put(2, "x".repeat(4_000));
      h.run(1_000);
    }
    return [...h.engines]
      .filter(([node]) => node !== 3 || fault === undefined)
      .map(([, engine]) => new LogStore(engine, 1))
      .map((log) => log.lastIndex() + 1 - log.firstIndex());
  }

  it("drops its old entries on every replica, and keeps the recent ones", () => {
    const kept = keptEntries();
    expect(Math.max(...kept)).toBeLessThan(10);
    expect(Math.min(...kept)).toBeGreaterThan(0);
  });

  it.each(["down", "lagging"] as const)("is kept, by followers too, while a member is %s", (fault) => {
    expect(Math.min(...keptEntries(fault))).toBeGreaterThanOrEqual(20);
  });
});
