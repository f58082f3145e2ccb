import { expect, it } from "vitest";
import type { Range } from "#storage";
import { leftoverRow, leftoverValue } from "../log/rows.ts";
import { withLeaders } from "../testing/harness.ts";

it("R4: a group accepts no snapshot before its leftover rows are deleted, even in other ranges", () => {
  const h = withLeaders({ limits: { compactLogBytes: 1_000, compactCapBytes: 2_000, sliceRows: 1 } });
  const away = [1, 2, 3].find((node) => node !== h.leaderOf(1)) ?? 0;
  const range: Range = { family: "data", start: Buffer.from("x"), end: Buffer.from("y") };
  const engine = h.engines.get(away);
  if (engine === undefined) throw new Error("the node is down");
  const batch = engine.batch();
  for (let i = 0; i < 2_000; i++) batch.put("data", Buffer.from(`x${i}`), range.start);
  batch.put("meta", leftoverRow(1), leftoverValue([range]));
  engine.write(batch, { sync: true }, () => {});
  h.run(1_000);
  h.crash(away, "all");
  for (let i = 0; i < 40; i++) h.put(1, "v".repeat(80));
  h.run(100);
  h.boot(away);
  h.until("the snapshot", () => h.machine(away, 1).commands().length === 40, 60_000);
  expect(h.engines.get(away)?.scan(range, { limit: 1 }).rows).toHaveLength(0);
});
