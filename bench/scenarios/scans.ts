/** Overload by scans: the pages that many scanning clients get, compared with a few. @module */
import { setTimeout as delay } from "node:timers/promises";
import { Kvorum, KvorumError, text } from "#client";
import { writeAll } from "../load/bulk.ts";
import type { Environment } from "../report/machine.ts";
import { describeEnvironment } from "../report/report.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { cpuUs } from "../servers/proc.ts";
import { type RunningSystem, urlOf } from "../servers/served.ts";

const fewClients = 8;
const manyClients = 200;
const warmUpMs = 1_000;
/** The start of a turn is not counted: clients connect, and the queues between them and the nodes fill. */
const rampMs = 3_000;
/** Lets the nodes finish the requests that the previous turn's clients have abandoned. */
const settleMs = 1_000;

export interface ScansOptions {
  readonly scansMib: number;
  readonly scansValueBytes: number;
  /** The length of each turn. */
  readonly scansSeconds: number;
  readonly log: (line: string) => void;
}

export interface ScansTurn {
  readonly clients: number;
  readonly pages: number;
  readonly entries: number;
  /** The clients that have received a page. */
  readonly clientsServed: number;
  /** The calls that failed after all of the client's retries, by error code. */
  readonly failures: ReadonlyMap<string, number>;
  readonly serverCpuUs: number;
}

/** The few clients run before and after the many, so that a drift of the machine's speed cancels. */
export async function measureScans(kvorum: RunningSystem, options: ScansOptions): Promise<ScansTurn[]> {
  const { scansMib, scansValueBytes: valueBytes, scansSeconds, log } = options;
  await writeAll({ hosts: kvorum.hosts, keys: Math.ceil((scansMib * 2 ** 20) / valueBytes), valueBytes });
  await scanTogether(kvorum, fewClients, warmUpMs);
  const turns: ScansTurn[] = [];
  for (const clients of [fewClients, manyClients, fewClients]) {
    await delay(settleMs);
    const turn = await scanTogether(kvorum, clients, scansSeconds * 1000);
    log(`${clients} clients: ${turn.pages} pages, failed calls: ${failuresText(turn)}`);
    turns.push(turn);
  }
  return turns;
}

/** Each client scans all keys again and again. After a failed call, it continues from its cursor. */
async function scanTogether(kvorum: RunningSystem, clients: number, ms: number): Promise<ScansTurn> {
  const failures = new Map<string, number>();
  const served = new Set<number>();
  let [pages, entries] = [0, 0];
  const scan = async (_: unknown, client: number): Promise<void> => {
    const values = new Kvorum(kvorum.hosts.map(urlOf)).at("", text);
    const signal = AbortSignal.timeout(rampMs + ms);
    let position: { cursor?: string } = {};
    while (!signal.aborted) {
      try {
        for await (const page of values.scan({}, { signal, ...position }).pages()) {
          position = page.cursor === null ? {} : { cursor: page.cursor };
          pages += 1;
          entries += page.entries.length;
          served.add(client);
        }
      } catch (error) {
        if (signal.aborted) return;
        if (!(error instanceof KvorumError)) throw error;
        failures.set(error.code, (failures.get(error.code) ?? 0) + 1);
      }
    }
  };
  const scans = Promise.all(Array.from({ length: clients }, scan));
  await Promise.race([scans, delay(rampMs)]);
  [pages, entries] = [0, 0];
  const cpuBeforeUs = cpuUs(kvorum.pids());
  await scans;
  const serverCpuUs = cpuUs(kvorum.pids()) - cpuBeforeUs;
  return { clients, pages, entries, clientsServed: served.size, failures, serverCpuUs };
}

function failuresText({ failures }: ScansTurn): string {
  return [...failures].map(([code, count]) => `${count} ${code}`).join(", ") || "none";
}

export function scansReport(
  environment: Environment,
  version: string,
  { scansMib, scansValueBytes, scansSeconds }: Omit<ScansOptions, "log">,
  turns: readonly ScansTurn[],
): string {
  const meanPages = (clients: number): number => {
    const own = turns.filter((turn) => turn.clients === clients);
    return own.reduce((sum, { pages }) => sum + pages, 0) / own.length;
  };
  const ratio = formatNumber(meanPages(manyClients) / meanPages(fewClients), 2);
  const about = [
    ...describeEnvironment(environment),
    `- kvorum ${version} on three nodes; each client scans the same ${scansMib} MiB in values of ${formatNumber(scansValueBytes)} bytes, for ${scansSeconds} s`,
    `- pages served to ${manyClients} clients, over those served to ${fewClients}: **${ratio}**`,
  ];
  const titles = ["clients", "pages", "entries", "clients served", "failed calls", "server CPU ms per page"];
  const table = markdownTable(
    titles.map((title) => ({ title })),
    turns.map((turn) => [
      ...[turn.clients, turn.pages, turn.entries, turn.clientsServed].map((count) => formatNumber(count)),
      failuresText(turn),
      formatNumber(turn.serverCpuUs / 1000 / Math.max(1, turn.pages), 1),
    ]),
  );
  return `${about.join("\n")}\n\n${table}`;
}
