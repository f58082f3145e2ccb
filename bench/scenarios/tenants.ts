/** One principal's latency beside another's flood. @module */
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Scope } from "#test/support";
import type { LoadSpec } from "../load/generator.ts";
import { type LoadSummary, runLoad } from "../load/run.ts";
import { type CoreUse, coresCell, meterCores } from "../report/cores.ts";
import { Histogram } from "../report/histogram.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { type Kvorum, startKvorum } from "../servers/kvorum.ts";
import { assertSuccess } from "./throughput.ts";

export interface TenantsOptions {
  readonly directory: string;
  readonly shards: number;
  readonly valueBytes: number;
  readonly seed: number;
  readonly tenantsRounds: number;
  readonly tenantsSeconds: number;
  readonly log: (line: string) => void;
}

const keys = 10_000;
const victim = { perSecond: 30, connections: 24 };
const flood = { writers: 192, scanners: 6 };
const floodWarmUpMs = 2_000;
/** In the order of a round. */
const cases = ["flood under the same token", "flood under another token", "alone"] as const;
type Case = (typeof cases)[number];

interface Round {
  /** The victim's GETs and PUTs, and then the flood's PUTs and scans if there is one. */
  readonly loads: readonly LoadSummary[];
  readonly cores: CoreUse;
}

interface Fixture {
  readonly options: TenantsOptions;
  readonly kvorum: Kvorum;
  readonly tokens: Readonly<Record<"admin" | "victim" | "flood", string>>;
}

async function startFixture(options: TenantsOptions, scope: Scope): Promise<Fixture> {
  const { directory, shards } = options;
  const secret = (): string => randomBytes(32).toString("hex");
  const tokens = { admin: secret(), victim: secret(), flood: secret() };
  const tokenFile = join(directory, "tokens");
  mkdirSync(directory, { recursive: true });
  const lines = `${tokens.admin} admin:admin\n${tokens.victim} victim:write\n${tokens.flood} flood:write\n`;
  writeFileSync(tokenFile, lines, { mode: 0o600 });
  const kvorum = await startKvorum({ directory, layout: "hash", shards, restart: false, tokenFile }, scope);
  const fixture = { options, kvorum, tokens };
  await load(fixture, tokens.victim, { workload: "fill", connections: flood.writers }, [0, 0]);
  return fixture;
}

type Shape = Pick<LoadSpec, "workload" | "connections" | "perSecond">;

function specOf(
  { kvorum: { hosts }, options: { valueBytes, seed } }: Fixture,
  token: string,
  shape: Shape,
): LoadSpec {
  const common = { system: "kvorum", hosts, keys, valueBytes, access: { token } } as const;
  return { ...common, ...shape, seed: `${seed}/${shape.workload}/${shape.connections}` };
}

function load(
  fixture: Fixture,
  token: string,
  shape: Shape,
  [warmUpMs, measureMs]: readonly [number, number],
): Promise<LoadSummary> {
  return runLoad({
    spec: specOf(fixture, token, shape),
    processes: 1,
    warmUpMs,
    measureMs,
    onMeasure: () => {},
  });
}

/** @returns the report */
export async function measureTenants(options: TenantsOptions, scope: Scope): Promise<string> {
  const fixture = await startFixture(options, scope);
  const { tenantsRounds, log } = options;
  const rounds = new Map<Case, Round[]>(cases.map((name) => [name, []]));
  // Round 0 only warms up the nodes' code.
  for (let round = 0; round <= tenantsRounds; round++) {
    for (const name of cases) {
      const found = await measureCase(fixture, name);
      if (round > 0) rounds.get(name)?.push(found);
      log(`${round}/${tenantsRounds} ${floodRow(name, [found]).join("  ")}`);
    }
  }
  const titles = [
    "GET p99 ms",
    "PUT p99 ms",
    "flood PUT/s",
    "flood scans/s",
    "flood failures/s",
    "cores used",
  ];
  return markdownTable(
    [{ title: "victim", align: "left" }, ...titles.map((title) => ({ title }))],
    cases.toReversed().map((name) => floodRow(name, rounds.get(name) ?? [])),
  );
}

async function measureCase(fixture: Fixture, name: Case): Promise<Round> {
  const { tokens, kvorum, options } = fixture;
  const times = [floodWarmUpMs, options.tenantsSeconds * 1000] as const;
  const coresSince = meterCores();
  const loads = (["get", "put"] as const).map(async (workload) => {
    const summary = await load(fixture, tokens.victim, { workload, ...victim }, times);
    assertSuccess(kvorum, `${name}: the victim's ${workload}`, summary);
    return summary;
  });
  if (name !== "alone") {
    const token = name === "flood under another token" ? tokens.flood : tokens.victim;
    loads.push(load(fixture, token, { workload: "put", connections: flood.writers }, times));
    loads.push(load(fixture, token, { workload: "long-scan", connections: flood.scanners }, times));
  }
  return { loads: await Promise.all(loads), cores: coresSince() };
}

function floodRow(name: Case, rounds: readonly Round[]): string[] {
  const p99 = (at: number): string => {
    const all = new Histogram();
    for (const summary of rounds.flatMap(({ loads }) => loads[at] ?? [])) all.add(summary.latencies);
    return formatNumber(all.quantileUs(0.99) / 1000, 1);
  };
  const rate = (from: number, to: number, count: "operations" | "failures"): string => {
    const summaries = rounds.flatMap(({ loads }) => loads.slice(from, to));
    const sum = summaries.reduce((total, summary) => total + summary[count] / summary.seconds, 0);
    return summaries.length === 0 ? "" : formatNumber(sum / rounds.length, sum < 100 ? 1 : 0);
  };
  const rates = [rate(2, 3, "operations"), rate(3, 4, "operations"), rate(2, 4, "failures")];
  return [name, p99(0), p99(1), ...rates, coresCell(rounds.map(({ cores }) => cores))];
}
