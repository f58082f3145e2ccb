/** The failover of this build and of a release, in alternating kills. @module */
import { join, resolve } from "node:path";
import { buildRelease, type Scope } from "#test/support";
import type { Environment } from "../report/machine.ts";
import { describeEnvironment } from "../report/report.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { startKvorum } from "../servers/kvorum.ts";
import { killUnderLoad } from "./failover.ts";

const release = "c9b19ee";

export interface ComparisonOptions {
  readonly directory: string;
  readonly version: string;
  readonly shards: number;
  readonly kills: number;
  /** A built checkout, in place of the release. */
  readonly baseline?: string;
  readonly log: (line: string) => void;
}

/** @returns the report @throws Error if an acknowledged write was lost, or a read was stale */
export async function compareFailover(
  { directory, version, shards, kills, baseline, log }: ComparisonOptions,
  environment: Environment,
  scope: Scope,
): Promise<string> {
  const main = resolve(baseline ?? buildRelease(release), "dist/node/main.js");
  const start = async (name: string, folder: string, build: { readonly main?: string }) => {
    const options = { directory: join(directory, folder), version, shards, restart: true, ...build };
    return { name, kvorum: await startKvorum(options, scope), gaps: [] as number[] };
  };
  const theirs = await start(baseline === undefined ? release : "baseline", "baseline", { main });
  const sides = [await start("this build", "build", {}), theirs];
  for (let number = 1; number <= kills; number++) {
    for (const { name, kvorum, gaps } of sides) {
      const { gapMs, led } = await killUnderLoad(kvorum, log);
      gaps.push(gapMs);
      log(`kill ${number}/${kills}, ${name}: led ${led}, gap ${Math.round(gapMs)} ms`);
    }
  }
  const titles = ["median gap, ms", "shortest", "longest", `median ÷ ${theirs.name}`];
  const table = markdownTable(
    [{ title: "build", align: "left" }, ...titles.map((title) => ({ title }))],
    sides.map(({ name, gaps }) => [
      name,
      ...[median(gaps), Math.min(...gaps), Math.max(...gaps)].map((ms) => formatNumber(ms)),
      formatNumber(median(gaps) / median(theirs.gaps), 2),
    ]),
  );
  const about = [
    ...describeEnvironment(environment),
    `- ${shards} shards on three nodes; ${kills} kills each`,
  ];
  return `${about.join("\n")}\n\n${table}`;
}
