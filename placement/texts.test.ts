import { readdirSync, readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { planDrain } from "./schedulers/drain-plan.ts";
import { EventRing } from "./state/events.ts";
import { modelOf } from "./testing/model-fixture.ts";

it("a plan counts one thing in the singular", () => {
  expect(planDrain(modelOf(3, [{ id: 1, on: [1, 2, 3] }]), 1, []).reason).toContain("transfer 1 leader off");
});

it("no text puts a number before a fixed plural", () => {
  const folder = new URL(".", import.meta.url);
  const fixed =
    /\$\{(?!plural|node\b|name)[^{}]*\} (other )?(shard|replica|node|leader|voter|step|host|group)s\b/g;
  // What apply returns must be the same in every build.
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter(
    (file) => file.endsWith(".ts") && !/\.test\.ts$|^testing|^state.apply/.test(file),
  );
  expect(files.flatMap((file) => readFileSync(new URL(file, folder), "utf8").match(fixed) ?? [])).toEqual([]);
});

it("routine events do not displace the others", () => {
  const ring = new EventRing(10);
  ring.add({ atMicros: 1, kind: "node_down", reason: "" });
  for (let i = 0; i < 50; i++) ring.add({ atMicros: 2, kind: "move_replica_progress", reason: "" });
  const kinds = ring.after(0).map(({ kind }) => kind);
  expect([kinds[0], kinds.length]).toEqual(["node_down", 11]);
});
