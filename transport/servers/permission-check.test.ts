import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { deniedRetryMs, type ServerWire } from "../wire.ts";
import { MovableWire } from "./movable-wire.ts";
import { PermissionCheck } from "./permission-check.ts";

it("R129: a denial of the idle bulk lane is found, and reported until NATS allows it", async () => {
  const clock = new VirtualClock();
  const check = new PermissionCheck(clock);
  let isDenied = false;
  let publishes = 0;
  const publish = (subject: string): boolean => {
    publishes += 1;
    if (isDenied) check.record({ operation: "publish", subject, server: "a" });
    return true;
  };
  const server = { publish, subscribe: () => () => {}, close: async () => {} } as unknown as ServerWire;
  const wire = new MovableWire(server, clock);
  check.probe(wire, "c");
  wire.subscribe("kvorum-bulk.c.7.*", () => {});
  const after = (retries: number): string | undefined => {
    clock.advance(retries * deniedRetryMs);
    return check.describe();
  };
  expect(after(2)).toBeUndefined();
  isDenied = true;
  expect([after(1), after(100)]).toEqual(Array(2).fill("NATS denies publishing to kvorum-bulk.c.7.7"));
  isDenied = false;
  expect(after(3)).toBeUndefined();

  await wire.close();
  publishes = 0;
  after(3);
  expect(publishes).toBe(0);
});

it.each([
  ["subscription", "kvorum.c.7.*", "kvorum.", true],
  ["publish", "kvorum.c.2.7", "kvorum.", true],
  ["publish", "kvorum.c.2.7", "kvorum.c.2.", false],
  ["subscription", "kvorum.c.join.*", "kvorum.c.join.", false],
  ["publish", "kvorum-bulk.c.7.7", "kvorum-bulk.", false],
] as const)(
  "R72: a denied %s to %s, of all under %s, cuts a process off: %s",
  (operation, subject, denied, want) => {
    const clock = new VirtualClock();
    const check = new PermissionCheck(clock);
    const wire = {
      server: "a",
      publish: (probe: string): boolean => {
        if (probe.startsWith(denied))
          check.record({ operation: "publish", subject: probe, server: "a" }, wire);
        return true;
      },
    };
    check.record({ operation, subject, server: "a" }, wire);
    expect(check.isCutOff()).toBe(want);
    clock.advance(3 * deniedRetryMs);
    expect(check.isCutOff()).toBe(false);
  },
);
