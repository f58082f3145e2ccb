/** The CPU time that an open dashboard costs a node. @module */
import { setTimeout as delay } from "node:timers/promises";
import { Kvorum as Client } from "#client";
import { launchChromium, type Scope } from "#test/support";
import type { Environment } from "../report/machine.ts";
import { describeEnvironment } from "../report/report.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { cpuUs } from "../servers/proc.ts";
import { type RunningSystem, urlOf } from "../servers/served.ts";

/** The two pages that poll the most, by their fragment, and the baseline. */
const pages = { closed: undefined, overview: "#/", shards: "#/shards" } as const;
type PageName = keyof typeof pages;
const pageNames = Object.keys(pages) as PageName[];
const rounds = 2;
/** Until new shards have quiesced. */
const settleMs = 10_000;
/** Until a page has loaded its history. */
const loadMs = 1_000;

export interface DashboardResult {
  readonly shards: number;
  /** The node's CPU time as a share of one core: the median of the rounds. */
  readonly shares: Readonly<Record<PageName, number>>;
}

export interface DashboardOptions {
  readonly shards: number;
  readonly measureMs: number;
  readonly log: (line: string) => void;
}

/** The browser uses the placement leader, which then does all the work. */
export async function measureDashboard(
  { hosts }: RunningSystem,
  { shards, measureMs, log }: DashboardOptions,
  scope: Scope,
): Promise<DashboardResult> {
  const browser = await launchChromium();
  scope.defer(() => browser.close());
  await delay(settleMs);
  const { admin } = new Client(hosts.map(urlOf));
  const { http, pid } = await admin.getNode((await admin.getCluster()).placement.leader);
  if (pid === null) throw new Error("the placement leader has not reported its process id");
  const found: Record<PageName, number[]> = { closed: [], overview: [], shards: [] };
  for (let round = 0; round < rounds; round++) {
    for (const name of round % 2 === 0 ? pageNames : pageNames.toReversed()) {
      const page = await browser.newPage();
      if (name !== "closed") {
        await page.goto(`http://${http}/${pages[name]}`);
        await page.locator("canvas").first().waitFor();
      }
      await delay(loadMs);
      const [startMs, startUs] = [performance.now(), cpuUs([pid])];
      await delay(measureMs);
      const share = (cpuUs([pid]) - startUs) / 1_000 / (performance.now() - startMs);
      await page.close();
      found[name].push(share);
      log(`${shards} shards, ${name}: ${formatNumber(100 * share, 2)} % of a core`);
    }
  }
  return {
    shards,
    shares: { closed: median(found.closed), overview: median(found.overview), shards: median(found.shards) },
  };
}

export function dashboardReport(
  environment: Environment,
  seconds: number,
  results: readonly DashboardResult[],
): string {
  const about = [
    ...describeEnvironment(environment),
    `- three idle nodes; CPU time of the placement leader, which serves the page, in % of a core; the median of ${rounds} × ${seconds} s`,
  ];
  const titles = ["shards", "no dashboard", "added by Overview", "added by Shards"];
  const rows = results.map(({ shards, shares }) => [
    formatNumber(shards),
    ...[shares.closed, shares.overview - shares.closed, shares.shards - shares.closed].map((share) =>
      formatNumber(100 * share, 1),
    ),
  ]);
  return `${about.join("\n")}\n\n${markdownTable(
    titles.map((title) => ({ title })),
    rows,
  )}`;
}
