/** How fast a node with data is replaced, and what that costs a service meanwhile. @module */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { type CoreUse, coresCell, meterCores } from "../../report/cores.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import { checkoutsOf, type Run } from "../../run.ts";
import { urlOf } from "../../servers/served.ts";
import { Application } from "../client/application.ts";
import { recordBytes } from "../large/records.ts";
import { serviceClients } from "../service/measure.ts";
import type { ServiceResult, ServiceRound, ServiceSpec } from "../service/process.ts";
import type { ReplaceCase } from "./cases.ts";
import { filledStores, startOnCopies } from "./cluster.ts";
import { countOnNewNode, loseNode, type Replacement, replaceNode } from "./replacement.ts";

/** The service during one phase. */
interface Phase {
  readonly p99Us: number;
  readonly cores: CoreUse;
}

interface Sample extends Replacement {
  readonly kind: ReplaceCase;
  readonly build: string;
  readonly before: Phase;
  readonly during: Phase;
  readonly failures: number;
}

const mebibyte = 2 ** 20;
const titles = [
  "s",
  "MiB/s",
  "p99 before, ms",
  "cores used",
  "p99 meanwhile, ms",
  "cores used",
  "failed calls",
  "sent ÷ needed",
  "time ÷ estimate",
];

/** @throws Error if the new node lacks a key */
export async function measureReplace(run: Run): Promise<string> {
  const samples: Sample[] = [];
  for (const kind of run.replaceCases) {
    for (const [build, checkout] of checkoutsOf(run)) {
      const stores = await filledStores(run, build, checkout);
      if (run.fillOnly) continue;
      const directory = join(run.directory, `${kind}-${build}`);
      const log = (line: string): void => run.log(`${kind}, ${build}: ${line}`);
      const sample = {
        kind,
        build,
        ...(await measureCase({ ...run, directory, log }, kind, checkout, stores)),
      };
      log(
        cellsOf(run, sample)
          .map((cell, at) => `${titles[at]}: ${cell}`)
          .join("; "),
      );
      samples.push(sample);
      await run.scope.end();
      rmSync(directory, { recursive: true });
    }
  }
  if (run.fillOnly) return "The stores are filled.";
  const values = `${formatNumber(run.replaceKeys)} values of ${formatNumber(run.replaceValueBytes)} bytes`;
  return markdownTable(
    [{ title: values, align: "left" }, ...titles.map((title) => ({ title }))],
    samples.map((sample) => [`${sample.kind}, ${sample.build}`, ...cellsOf(run, sample)]),
  );
}

async function measureCase(
  run: Run,
  kind: ReplaceCase,
  checkout: string,
  stores: string,
): Promise<Omit<Sample, "kind" | "build">> {
  const cluster = await startOnCopies(run, checkout, stores);
  const spec: ServiceSpec = {
    system: "kvorum",
    urls: cluster.hosts.map(urlOf),
    client: join(checkout, "dist/client/mod.js"),
    clients: serviceClients,
    keys: run.clientKeys,
    valueBytes: run.valueBytes,
    amongRecords: run.replaceKeys,
  };
  const service = new Application<ServiceRound, ServiceResult>(spec, "../service/process");
  run.scope.defer(() => service.stop());
  let failures = 0;
  const serve = async (phase: string, durationMs: number): Promise<Phase> => {
    const coresSince = meterCores();
    const result = await service.run({
      perSecond: run.replaceRate,
      durationMs,
      seed: `${run.seed}/${phase}`,
    });
    if (result.failures > 0) run.log(`${phase}: ${result.failures} calls failed: ${result.lastFailure}`);
    failures += result.failures;
    return { p99Us: result.p99Us, cores: coresSince() };
  };
  const serveDuring = <T>(phase: string, work: Promise<T>): Promise<[Phase, T]> =>
    Promise.all([serve(phase, Number.MAX_SAFE_INTEGER), work.finally(() => service.endRound())]);
  await serve("warm-up", run.replaceWarmUpSeconds * 1000);
  const before = await serve("before", run.replaceQuietSeconds * 1000);
  if (kind === "repair") await serveDuring("kill", loseNode(cluster));
  const [during, replacement] = await serveDuring(
    "meanwhile",
    replaceNode(cluster, kind, neededBytesOf(run), run.log),
  );
  const [found, written] = [await countOnNewNode(cluster), run.replaceKeys + run.clientKeys];
  if (found !== written) throw new Error(`the new node has ${found} of ${written} keys`);
  return { ...replacement, before, during, failures };
}

/** The keys and values of the records and of the service. */
function neededBytesOf(run: Run): number {
  return run.replaceKeys * recordBytes(run.replaceValueBytes) + run.clientKeys * recordBytes(run.valueBytes);
}

function cellsOf(run: Run, sample: Sample): string[] {
  return [
    formatNumber(sample.seconds, 1),
    formatNumber(neededBytesOf(run) / mebibyte / sample.seconds, 1),
    ...[sample.before, sample.during].flatMap(({ p99Us, cores }) => [
      formatNumber(p99Us / 1000, 1),
      coresCell([cores]),
    ]),
    formatNumber(sample.failures),
    formatNumber(sample.sentBytes / neededBytesOf(run), 2),
    formatNumber(sample.timeOverEstimate, 2),
  ];
}
