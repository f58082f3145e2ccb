/** One principal's latency beside another's flood, and the cost of a stored token with rates. @module */
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Scope } from "#test/support";
import type { LoadSpec } from "../load/generator.ts";
import { longScanRows } from "../load/requests.ts";
import { type LoadSummary, runLoad } from "../load/run.ts";
import { Histogram } from "../report/histogram.ts";
import type { Environment } from "../report/machine.ts";
import { describeEnvironment } from "../report/report.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { type Kvorum, startKvorum } from "../servers/kvorum.ts";
import { cpuUs } from "../servers/proc.ts";
import { assertSuccess } from "./throughput.ts";

export const tenantsRows = ["flood", "cost"] as const;

export interface TenantsOptions {
  readonly directory: string;
  readonly version: string;
  readonly shards: number;
  readonly valueBytes: number;
  readonly seed: number;
  readonly tenantsRows: readonly (typeof tenantsRows)[number][];
  readonly tenantsRounds: number;
  readonly tenantsSeconds: number;
  readonly log: (line: string) => void;
}

const keys = 10_000;
const victim = { perSecond: 100, connections: 24 };
const flood = { writers: 192, scanners: 6 };
const floodWarmUpMs = 2_000;
/** Longer than a principal stays active, so that each measurement has one principal only. */
const costWarmUpMs = 1_200;
const costConnections = 64;
/** In the order of a round. The first also warms up the nodes' code. */
const cases = ["flood under the same token", "flood under another token", "alone"] as const;
type Case = (typeof cases)[number];

/** The victim's GETs and PUTs, and then the flood's PUTs and scans if there is one. */
type Round = readonly LoadSummary[];

/** @returns the report */
export async function measureTenants(
  options: TenantsOptions,
  environment: Environment,
  scope: Scope,
): Promise<string> {
  const fixture = await startFixture(options, scope);
  const { version, shards, valueBytes, tenantsRows: rows } = options;
  const about = [
    ...describeEnvironment(environment),
    `- kvorum ${version} with ${shards} shards on three nodes; ${formatNumber(keys)} keys of ${valueBytes} bytes`,
  ];
  const parts = [about.join("\n")];
  if (rows.includes("flood")) parts.push(await measureFlood(fixture));
  if (rows.includes("cost")) parts.push(await measureCost(fixture));
  return parts.join("\n\n");
}

interface Fixture {
  readonly options: TenantsOptions;
  readonly kvorum: Kvorum;
  readonly tokens: Readonly<Record<"admin" | "victim" | "flood", string>>;
}

async function startFixture(options: TenantsOptions, scope: Scope): Promise<Fixture> {
  const { directory, version, shards } = options;
  const secret = (): string => randomBytes(32).toString("hex");
  const tokens = { admin: secret(), victim: secret(), flood: secret() };
  const tokenFile = join(directory, "tokens");
  mkdirSync(directory, { recursive: true });
  const lines = `${tokens.admin} admin:admin\n${tokens.victim} victim:write\n${tokens.flood} flood:write\n`;
  writeFileSync(tokenFile, lines, { mode: 0o600 });
  const kvorum = await startKvorum({ directory, version, shards, restart: false, tokenFile }, scope);
  const fixture = { options, kvorum, tokens };
  await load(fixture, tokens.victim, { workload: "fill", connections: flood.writers }, [0, 0]);
  return fixture;
}

function load(
  { kvorum: { hosts }, options: { valueBytes, seed } }: Fixture,
  token: string,
  shape: Pick<LoadSpec, "workload" | "connections" | "perSecond">,
  [warmUpMs, measureMs]: readonly [number, number],
  onMeasure: (phase: "begin" | "end") => void = () => {},
): Promise<LoadSummary> {
  const common = { system: "kvorum", hosts, keys, valueBytes, access: { token } } as const;
  const spec = { ...common, ...shape, seed: `${seed}/${shape.workload}/${shape.connections}` };
  return runLoad({ spec, processes: 1, warmUpMs, measureMs, onMeasure });
}

async function measureFlood(fixture: Fixture): Promise<string> {
  const { tenantsRounds, tenantsSeconds, log } = fixture.options;
  const rounds = new Map<Case, Round[]>(cases.map((name) => [name, []]));
  for (let round = 1; round <= tenantsRounds; round++) {
    for (const name of cases) {
      const found = await measureCase(fixture, name);
      rounds.get(name)?.push(found);
      log(`${round}/${tenantsRounds} ${floodRow(name, [found]).join("  ")}`);
    }
  }
  const titles = [
    "GET p50 ms",
    "GET p99 ms",
    "PUT p50 ms",
    "PUT p99 ms",
    "GET p99 ÷ alone",
    "PUT p99 ÷ alone",
  ];
  const table = markdownTable(
    [
      { title: "the victim", align: "left" },
      ...[...titles, "flood PUT/s", "flood scans/s", "flood failures/s"].map((title) => ({ title })),
    ],
    cases.toReversed().map((name) => floodRow(name, rounds.get(name) ?? [], rounds.get("alone"))),
  );
  const conditions = [
    `- the victim sends ${victim.perSecond} GETs and ${victim.perSecond} PUTs a second; ${tenantsRounds} × ${tenantsSeconds} s`,
    `- the flood has ${flood.writers} connections that write, and ${flood.scanners} that scan ${formatNumber(longScanRows)} keys`,
  ];
  return `${conditions.join("\n")}\n\n${table}`;
}

async function measureCase(fixture: Fixture, name: Case): Promise<Round> {
  const { tokens, kvorum, options } = fixture;
  const times = [floodWarmUpMs, options.tenantsSeconds * 1000] as const;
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
  return await Promise.all(loads);
}

function floodRow(name: Case, rounds: readonly Round[], alone?: readonly Round[]): string[] {
  const latencyMs = (of: readonly Round[], at: number, quantile: number): number => {
    const all = new Histogram();
    for (const summary of of.flatMap((round) => round[at] ?? [])) all.add(summary.latencies);
    return all.quantileUs(quantile) / 1000;
  };
  const rate = (from: number, to: number, count: "operations" | "failures"): string => {
    const summaries = rounds.flatMap((round) => round.slice(from, to));
    const sum = summaries.reduce((total, summary) => total + summary[count] / summary.seconds, 0);
    return summaries.length === 0 ? "" : formatNumber(sum / rounds.length, sum < 100 ? 1 : 0);
  };
  return [
    name,
    ...[0, 1].flatMap((at) =>
      [0.5, 0.99].map((quantile) => formatNumber(latencyMs(rounds, at, quantile), 2)),
    ),
    ...[0, 1].map((at) =>
      alone ? formatNumber(latencyMs(rounds, at, 0.99) / latencyMs(alone, at, 0.99), 1) : "",
    ),
    rate(2, 3, "operations"),
    rate(3, 4, "operations"),
    rate(2, 4, "failures"),
  ];
}

async function measureCost(fixture: Fixture): Promise<string> {
  const { tenantsRounds, tenantsSeconds, log } = fixture.options;
  const tokens = [fixture.tokens.victim, await createLimitedToken(fixture)];
  const [pairs, measureMs] = [tenantsRounds + 1, tenantsSeconds * 200];
  const rows: string[][] = [];
  for (const workload of ["get", "put"] as const) {
    const found: number[][] = [];
    for (let pair = 0; pair < pairs; pair++) {
      const us = new Map<string, number>();
      for (const token of pair % 2 === 0 ? tokens : tokens.toReversed())
        us.set(token, await cpuUsPerRequest(fixture, token, workload, measureMs));
      const [file = 0, stored = 0] = tokens.map((token) => us.get(token));
      found.push([file, stored, stored / file]);
      log(
        `${workload}: ${formatNumber(file)} µs with a file token, ${formatNumber(stored)} µs with a stored one`,
      );
    }
    const middle = (at: number): number => median(found.map((figures) => figures[at] ?? 0));
    rows.push([
      workload.toUpperCase(),
      formatNumber(middle(0)),
      formatNumber(middle(1)),
      formatNumber(middle(2), 2),
    ]);
  }
  const titles = ["file token, server CPU µs", "stored token with rates", "stored ÷ file"];
  const table = markdownTable(
    [{ title: "request", align: "left" }, ...titles.map((title) => ({ title }))],
    rows,
  );
  return `- ${costConnections} connections; the median of ${pairs} pairs of ${measureMs / 1000} s\n\n${table}`;
}

async function cpuUsPerRequest(
  fixture: Fixture,
  token: string,
  workload: "get" | "put",
  measureMs: number,
): Promise<number> {
  const pids = fixture.kvorum.pids();
  const cpuAt = { begin: 0, end: 0 };
  const shape = { workload, connections: costConnections };
  const summary = await load(fixture, token, shape, [costWarmUpMs, measureMs], (phase) => {
    cpuAt[phase] = cpuUs(pids);
  });
  assertSuccess(fixture.kvorum, workload, summary);
  return (cpuAt.end - cpuAt.begin) / summary.operations;
}

/** Its rates are counted, but too high to be reached. @returns its secret */
async function createLimitedToken({ kvorum, tokens }: Fixture): Promise<string> {
  const token = { name: "stored", grants: [{ role: "write" }], requests_per_s: 1e6, bytes_per_s: 1e9 };
  const headers = { authorization: `Bearer ${tokens.admin}`, "content-type": "application/json" };
  const reply = await kvorum.clients[0]?.call("POST", "/v1/admin/tokens", {
    headers,
    body: JSON.stringify(token),
  });
  if (reply?.status !== 201) throw new Error(`POST /v1/admin/tokens: ${reply?.status} ${reply?.body}`);
  return (JSON.parse(reply.body.toString()) as { secret: string }).secret;
}
