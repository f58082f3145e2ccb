/**
 * `npm run chaos -- WORD` runs the drill of that name. Without the name of a drill, it injects random faults.
 * @module
 */
import process from "node:process";

/** Each drill is a program, which reads its own arguments. */
const drills = new Map<string | undefined, () => Promise<unknown>>([
  ["catch-up", () => import("./catch-up.ts")],
  ["counter", () => import("./counter.ts")],
  ["damage", () => import("./damage.ts")],
  ["dead-shard", () => import("./dead-shard.ts")],
  ["files", () => import("./file-damage/main.ts")],
  ["growth", () => import("./growth.ts")],
  ["history-budget", () => import("./history-budget.ts")],
]);

const drill = drills.get(process.argv[2]);
if (drill === undefined) {
  await import("./random-faults.ts");
} else {
  process.argv.splice(2, 1);
  await drill();
}
