/**
 * `npm run chaos:damage -- --megabytes M` runs the drill of `damage-drill.ts`.
 * @module
 */
import process from "node:process";
import { parseArgs } from "node:util";
import { Scope } from "../support/launcher/scope.ts";
import { damageDrill } from "./damage-drill.ts";

const { values } = parseArgs({ options: { megabytes: { type: "string", default: "1000" } } });
const megabytes = Number(values.megabytes);
const say = (line: string): void => void process.stdout.write(`${process.uptime().toFixed(1)} s: ${line}\n`);
const scope = new Scope();
let hasPassed = false;
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.once(signal, () => void scope.end().finally(() => process.exit(130)));
try {
  if (!Number.isInteger(megabytes) || megabytes < 5) throw new Error("--megabytes must be an integer from 5");
  const violations = await damageDrill(scope, { megabytes, damagedNodes: 3, pauseMs: 100, say });
  for (const line of violations) say(`VIOLATION: ${line}`);
  hasPassed = violations.length === 0;
  if (hasPassed) say("each node was rebuilt, the replicas agree, and the sum is whole");
} finally {
  await scope.end(hasPassed ? undefined : "damage");
}
process.exitCode = hasPassed ? 0 : 1;
