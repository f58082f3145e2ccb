/**
 * `npm run chaos -- damage --megabytes M --case C` runs a drill of `damage-drill.ts` or `block-drills.ts`.
 * @module
 */
import { parseArgs } from "node:util";
import { badSectorDrill, secondBadBlockDrill } from "./block-drills.ts";
import { damageDrill } from "./damage-drill.ts";
import { runDrill, say } from "./drill.ts";

const { values } = parseArgs({
  options: { megabytes: { type: "string", default: "1000" }, case: { type: "string", default: "flips" } },
});
const megabytes = Number(values.megabytes);
if (!Number.isInteger(megabytes) || megabytes < 5) throw new Error("--megabytes must be an integer from 5");
const options = { megabytes, bankShape: { pauseMs: 100 }, say };
const drills = { flips: damageDrill, sector: badSectorDrill, "second-block": secondBadBlockDrill };
const [, drill] = Object.entries(drills).find(([name]) => name === values.case) ?? [];
if (drill === undefined) throw new Error(`--case must be one of ${Object.keys(drills).join(", ")}`);
await runDrill("damage", (scope) => drill(scope, options));
