/**
 * `npm run chaos -- dead-shard --minutes M --inflight-mib N` runs the drill of `dead-shard-drill.ts`.
 * @module
 */
import { parseArgs } from "node:util";
import { deadShardDrill } from "./dead-shard-drill.ts";
import { runDrill, say } from "./drill.ts";

const { values } = parseArgs({
  options: { minutes: { type: "string", default: "5" }, "inflight-mib": { type: "string" } },
});
const outageMs = Number(values.minutes) * 60_000;
const inflightMib = values["inflight-mib"] === undefined ? undefined : Number(values["inflight-mib"]);
if (!(outageMs > 0)) throw new Error("--minutes must be a positive number");
if (inflightMib !== undefined && !(Number.isInteger(inflightMib) && inflightMib >= 8))
  throw new Error("--inflight-mib must be an integer from 8");
await runDrill("dead-shard", (scope) => deadShardDrill(scope, { outageMs, inflightMib, pace: 1, say }));
