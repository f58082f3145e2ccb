/**
 * `npm run chaos -- files --cases N --seed S` runs the drill of `drill.ts`.
 * @module
 */
import { parseArgs } from "node:util";
import { runDrill, say } from "../drill.ts";
import { combinations, fileDrill } from "./drill.ts";
import { harmKinds } from "./harm.ts";
import { fileKinds } from "./structure.ts";

const { values } = parseArgs({
  options: { cases: { type: "string", default: "2000" }, seed: { type: "string", default: "0" } },
});
const [count, seed] = [Number(values.cases), Number(values.seed)];
if (!Number.isInteger(count) || count < 1) throw new Error("--cases must be an integer from 1");
if (!Number.isInteger(seed) || seed < 0) throw new Error("--seed must be an integer from 0");
await runDrill("files", async (scope) => {
  const cases = await fileDrill(scope, { seed, cases: count, casesPerStore: combinations, say });
  say("the cases that recorded damage, of all cases:");
  for (const file of fileKinds) {
    const shares = harmKinds.map((harm) => {
      const same = cases.filter((one) => one.file === file && one.harm === harm);
      return `${harm} ${same.filter(({ outcome }) => outcome === "damage").length}/${same.length}`;
    });
    say(`${file}: ${shares.join(", ")}`);
  }
  return cases.filter(({ outcome }) => outcome === "violation").map(({ description }) => description);
});
