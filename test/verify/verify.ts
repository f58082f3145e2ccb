/** Selects the parts, provides what they need, runs them one at a time, and reports. @module */
import { type Checkout, type Host, UsageError } from "./host.ts";
import { Provider, setupLog } from "./needs.ts";
import { type Options, usage } from "./options.ts";
import type { Part, Verdict } from "./part.ts";
import { type Result, type Row, readRows, saveRow } from "./state.ts";
import { formatColumns, formatTable, formatTime, isSameCode, logOf, resultOf } from "./table.ts";

export const exitCodes = { passed: 0, failed: 1, usage: 2, skipped: 3, interrupted: 130 } as const;

/** @returns the exit code @throws UsageError before any part has run */
export async function verify(host: Host, parts: readonly Part[], options: Options): Promise<number> {
  const selected = select(parts, options.only);
  if (options.action === "run") return await runParts(host, parts, selected, options.isResumed);
  if (options.action === "setup") return await setUp(host, selected);
  const list = selected.map((part) => [part.name, `limit ${part.limitMs / 60_000} min`, part.summary]);
  host.say(options.action === "help" ? usage : formatColumns(list));
  return exitCodes.passed;
}

function select(parts: readonly Part[], only: readonly string[] | undefined): readonly Part[] {
  const names = parts.map(({ name }) => name);
  const unknown = only?.find((name) => !names.includes(name));
  if (unknown !== undefined)
    throw new UsageError(`--only: there is no part "${unknown}"; the parts are ${names.join(", ")}`);
  return parts.filter(({ name }) => only?.includes(name) ?? true);
}

/**
 * Provides the needs of all parts before the first one runs, so that every prompt comes at the start.
 * @returns the reason for each part that cannot run
 */
async function provideAll(host: Host, parts: readonly Part[]): Promise<ReadonlyMap<Part, string>> {
  const provider = new Provider(host);
  const lacks = new Map<Part, string>();
  host.say(`set-up: ${setupLog}`);
  for (const part of parts) {
    const lack = await provider.provide(part.needs);
    if (host.isInterrupted()) break;
    if (lack === undefined) continue;
    lacks.set(part, lack);
    host.say(`  ${part.name} cannot run: ${lack}`);
  }
  return lacks;
}

async function setUp(host: Host, parts: readonly Part[]): Promise<number> {
  const lacks = await provideAll(host, parts);
  if (host.isInterrupted()) return exitCodes.interrupted;
  host.say(`${parts.length - lacks.size} of ${parts.length} parts can run; none was run`);
  return lacks.size === 0 ? exitCodes.passed : exitCodes.skipped;
}

async function runParts(
  host: Host,
  parts: readonly Part[],
  selected: readonly Part[],
  isResumed: boolean,
): Promise<number> {
  const earlier = readRows(host);
  const checkout = host.checkout();
  if (isResumed && !checkout.isClean) host.say("the tree has changes, so --resume keeps nothing");
  const resumed = (part: Part): Row | undefined => {
    const row = earlier.get(part.name);
    return isResumed && row?.options === part.options && isSameCode(row, checkout) ? row : undefined;
  };
  const pending = selected.filter((part) => resumed(part)?.result !== "passed");
  const lacks = await provideAll(host, pending);
  const results = new Map<string, Result>();
  for (const part of pending) {
    if (host.isInterrupted()) break;
    const row = await runPart(host, part, { checkout, lack: lacks.get(part), resumed: resumed(part) });
    results.set(part.name, row.result);
  }
  const names = parts.map(({ name }) => name);
  host.say(`\n${formatTable({ names, rows: readRows(host), ran: new Set(results.keys()), checkout })}`);
  if (host.isInterrupted()) return exitCodes.interrupted;
  const worst = (["failed", "interrupted", "skipped"] as const).find((bad) =>
    [...results.values()].includes(bad),
  );
  return exitCodes[worst ?? "passed"];
}

interface Circumstances {
  /** The state of the tree when it was built. */
  readonly checkout: Checkout;
  /** Why the part cannot run. */
  readonly lack: string | undefined;
  /** The unfinished row that this run continues. */
  readonly resumed: Row | undefined;
}

async function runPart(host: Host, part: Part, { checkout, lack, resumed }: Circumstances): Promise<Row> {
  const { name, options, isShort } = part;
  const progress = resumed?.progress;
  const startMs = host.nowMs() - (progress === undefined ? 0 : (resumed?.ms ?? 0));
  // Until the part ends its row says so, which holds even if this process is killed.
  let row: Row = { ...checkout, result: "interrupted", reason: "", ms: 0, options, isShort };
  const save = (change: Partial<Row>): void => {
    // Some parts read the sources, so an edit or a commit during the run leaves their subject unknown.
    const isClean = row.isClean && isSameCode(checkout, host.checkout());
    row = { ...row, isClean, ms: host.nowMs() - startMs, ...change };
    saveRow(host, name, row);
  };
  if (lack !== undefined) {
    save({ result: "skipped", reason: lack, ms: 0 });
    return row;
  }
  const log = logOf(name);
  if (progress === undefined) host.write(log, "");
  save(progress === undefined ? {} : { progress });
  host.say(`${name}: ${log}, limit ${part.limitMs / 60_000} min`);
  const verdict = await part
    .run({ host, log, progress, saveProgress: (latest) => save({ progress: latest }) })
    .catch((error: unknown): Verdict => ({ result: "failed", reason: String(error) }));
  save(verdict);
  host.say(`  ${resultOf(row)} after ${formatTime(row.ms)}`);
  return row;
}
