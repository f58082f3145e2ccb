/**
 * `npm run chaos -- damage --megabytes M` runs the drill of `damage-drill.ts`.
 * @module
 */
import { parseArgs } from "node:util";
import { damageDrill } from "./damage-drill.ts";
import { runDrill, say } from "./drill.ts";

const { values } = parseArgs({ options: { megabytes: { type: "string", default: "1000" } } });
const megabytes = Number(values.megabytes);
if (!Number.isInteger(megabytes) || megabytes < 5) throw new Error("--megabytes must be an integer from 5");
await runDrill("damage", (scope) => damageDrill(scope, { megabytes, damagedNodes: 3, pauseMs: 100, say }));
