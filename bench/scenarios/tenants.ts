/** One principal's latency beside another's flood, and the cost of a stored token with rates. @module */
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { Scope } from "#test/support";
import { Generator, type LoadSpec } from "../load/generator.ts";
import { longScanRows } from "../load/requests.ts";
import { type LoadSummary, runLoad } from "../load/run.ts";
import { Histogram } from "../report/histogram.ts";
import type { Environment } from "../report/machine.ts";
import { describeEnvironment } from "../report/report.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { type Kvorum, startKvorum } from "../servers/kvorum.ts";
import { cpuUs } from "../servers/proc.ts";
import { alternate, inFlight, turnMs } from "./history/comparisons.ts";
import type { Subject } from "./history/fixture.ts";
import { comparisonTable } from "./history/report.ts";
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
  readonly tenantsTurns: number;
  /** A built checkout, which serves the file token of the row `cost`. */
  readonly baseline?: string;
  readonly log: (line: string) => void;
}

const keys = 10_000;
const victim = { perSecond: 100, connections: 24 };
const flood = { writers: 192, scanners: 6 };
const floodWarmUpMs = 2_000;
const turnWarmUpMs = 150;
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
  if (rows.includes("cost")) parts.push(await measureCost(fixture, scope));
  return parts.join("\n\n");
}

interface Fixture {
  readonly options: TenantsOptions;
  readonly kvorum: Kvorum;
  readonly tokens: Readonly<Record<"admin" | "victim" | "flood", string>>;
}

async function startFixture(
  options: TenantsOptions,
  scope: Scope,
  build: { main?: string } = {},
): Promise<Fixture> {
  const { directory, version, shards } = options;
  const secret = (): string => randomBytes(32).toString("hex");
  const tokens = { admin: secret(), victim: secret(), flood: secret() };
  const tokenFile = join(directory, "tokens");
  mkdirSync(directory, { recursive: true });
  const lines = `${tokens.admin} admin:admin\n${tokens.victim} victim:write\n${tokens.flood} flood:write\n`;
  writeFileSync(tokenFile, lines, { mode: 0o600 });
  const kvorum = await startKvorum(
    { directory, version, shards, restart: false, tokenFile, ...build },
    scope,
  );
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

async function measureCost(fixture: Fixture, scope: Scope): Promise<string> {
  const { options } = fixture;
  const { baseline, tenantsTurns, log } = options;
  const other =
    baseline === undefined
      ? fixture
      : await startFixture({ ...options, directory: join(options.directory, "baseline") }, scope, {
          main: resolve(baseline, "dist/node/main.js"),
        });
  const steady = { split_bytes: 2 ** 40, split_qps: 10_000_000, rebalance_enabled: false };
  // In one cluster, the token of the previous turn would count as a second principal.
  await administer(
    other,
    "PATCH",
    "config",
    other === fixture ? { ...steady, sharing_enabled: false } : steady,
  );
  await administer(fixture, "PATCH", "config", steady);
  // Its rates are counted, but too high to be reached.
  const token = { name: "stored", grants: [{ role: "write" }], requests_per_s: 1e6, bytes_per_s: 1e9 };
  const { secret } = JSON.parse(await administer(fixture, "POST", "tokens", token)) as { secret: string };
  const pairings = (["get", "put"] as const).map((call) => ({
    name: `${call.toUpperCase()}, stored token with rates ÷ file token${other === fixture ? "" : " of the baseline"}`,
    ours: [subjectOf(fixture, secret), { call, inFlight }] as const,
    theirs: [subjectOf(other, other.tokens.victim), { call, inFlight }] as const,
  }));
  const comparisons = await alternate(pairings, tenantsTurns, {
    historyWarmUpSeconds: tenantsTurns / 8,
    log,
  });
  return `- ${inFlight} connections, in turns of ${turnMs / 1_000} s\n\n${comparisonTable(comparisons)}`;
}

/** The load runs in this process, because starting another would take as long as a turn. */
function subjectOf(fixture: Fixture, token: string): Pick<Subject, "turn"> {
  const pids = fixture.kvorum.pids();
  return {
    async turn({ call, inFlight: connections }, measureMs) {
      const workload = call === "get" ? "get" : "put";
      const generator = new Generator(specOf(fixture, token, { workload, connections }));
      const run = (ms: number): Promise<void> => Promise.race([pause(ms), generator.finished]);
      try {
        generator.start();
        await run(turnWarmUpMs);
        const beforeUs = cpuUs(pids);
        generator.reset();
        await run(measureMs);
        const count = generator.count();
        const { operations: calls, elapsedMs } = count;
        const serverCpuUs = (cpuUs(pids) - beforeUs) / calls;
        assertSuccess(fixture.kvorum, workload, count);
        return { calls, perSecond: (calls * 1_000) / elapsedMs, serverCpuUs };
      } finally {
        generator.stop();
      }
    },
  };
}

/** @returns the body of the response @throws Error unless it is a success */
async function administer(
  { kvorum, tokens }: Fixture,
  method: "POST" | "PATCH",
  resource: string,
  body: object,
): Promise<string> {
  const path = `/v1/admin/${resource}`;
  const headers = { authorization: `Bearer ${tokens.admin}`, "content-type": "application/json" };
  const reply = await kvorum.clients[0]?.call(method, path, { headers, body: JSON.stringify(body) });
  if (reply === undefined || reply.status >= 300)
    throw new Error(`${method} ${path}: ${reply?.status} ${reply?.body}`);
  return reply.body.toString();
}
