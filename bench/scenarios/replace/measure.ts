/** How fast a node with data is replaced, and what that costs a service meanwhile. @module */
import { rmSync } from "node:fs";
import { join } from "node:path";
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

interface Sample extends Replacement {
  readonly kind: ReplaceCase;
  readonly build: string;
  readonly p99BeforeUs: number;
  readonly p99DuringUs: number;
  readonly failures: number;
}

const mebibyte = 2 ** 20;
const titles = [
  "s",
  "MiB/s",
  "rate ÷ baseline",
  "p99 before, ms",
  "p99 meanwhile",
  "p99 ratio",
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
        cellsOf(run, sample, [])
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
    samples.map((sample) => [`${sample.kind}, ${sample.build}`, ...cellsOf(run, sample, samples)]),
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
  const serve = async (phase: string, durationMs: number): Promise<number> => {
    const result = await service.run({
      perSecond: run.replaceRate,
      durationMs,
      seed: `${run.seed}/${phase}`,
    });
    if (result.failures > 0) run.log(`${phase}: ${result.failures} calls failed: ${result.lastFailure}`);
    failures += result.failures;
    return result.p99Us;
  };
  const serveDuring = <T>(phase: string, work: Promise<T>): Promise<[p99Us: number, result: T]> =>
    Promise.all([serve(phase, Number.MAX_SAFE_INTEGER), work.finally(() => service.endRound())]);
  await serve("warm-up", run.replaceWarmUpSeconds * 1000);
  const p99BeforeUs = await serve("before", run.replaceQuietSeconds * 1000);
  if (kind === "repair") await serveDuring("kill", loseNode(cluster));
  const [p99DuringUs, replacement] = await serveDuring(
    "meanwhile",
    replaceNode(cluster, kind, neededBytesOf(run), run.log),
  );
  const [found, written] = [await countOnNewNode(cluster), run.replaceKeys + run.clientKeys];
  if (found !== written) throw new Error(`the new node has ${found} of ${written} keys`);
  return { ...replacement, p99BeforeUs, p99DuringUs, failures };
}

/** The keys and values of the records and of the service. */
function neededBytesOf(run: Run): number {
  return run.replaceKeys * recordBytes(run.replaceValueBytes) + run.clientKeys * recordBytes(run.valueBytes);
}

function cellsOf(run: Run, sample: Sample, all: readonly Sample[]): string[] {
  const baseline = all.find(({ kind, build }) => kind === sample.kind && build === "baseline");
  return [
    formatNumber(sample.seconds, 1),
    formatNumber(neededBytesOf(run) / mebibyte / sample.seconds, 1),
    formatNumber((baseline?.seconds ?? Number.NaN) / sample.seconds, 1),
    formatNumber(sample.p99BeforeUs / 1000, 1),
    formatNumber(sample.p99DuringUs / 1000, 1),
    formatNumber(sample.p99DuringUs / sample.p99BeforeUs, 1),
    formatNumber(sample.failures),
    formatNumber(sample.sentBytes / neededBytesOf(run), 2),
    formatNumber(sample.timeOverEstimate, 2),
  ];
}
