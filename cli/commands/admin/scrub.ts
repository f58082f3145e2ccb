import type { ApiType } from "#proto";
import { plural } from "#runtime";
import { openAdmin } from "../../api/admin.ts";
import { print } from "../../api/documents.ts";
import { type Action, withActions } from "../../args/actions.ts";
import { wait } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { durationText } from "../../output/plan.ts";
import { failuresMax, orOutage, progressDisplay } from "../../output/progress.ts";
import { bytesText, type Column, table } from "../../output/table.ts";

type Scrub = ApiType<"Scrub">;
type ScrubRun = ApiType<"ScrubRun">;

/** The line of `kvorum status`. */
export function scrubText(summary: ApiType<"ScrubSummary">): string {
  const { ok, unchecked, mismatch, overdue, oldest_age_ms: ageMs } = summary;
  const counts = [
    ...(mismatch > 0 ? [`${mismatch} MISMATCHED (see kvorum scrub show)`] : []),
    `${ok} ok`,
    ...(unchecked > 0 ? [`${unchecked} not yet checked`] : []),
    ...(overdue > 0 ? [`${overdue} overdue`] : []),
  ];
  return `${counts.join(", ")}, counting internal shards; at most ${durationText(ageMs)} without a check`;
}

function nameOf(shard: number): string {
  return shard === 0 ? "shard 0 (placement)" : `shard ${shard}`;
}

function countText({ checked, total }: ScrubRun): string {
  return `checked ${checked} of ${plural(total, "shard")}`;
}

function skipsText({ state, skipped, skips }: ScrubRun): string {
  const lines = skips.map(({ shard, reason }) => `${nameOf(shard)} was not fully checked: ${reason}\n`);
  if (state === "done" && skipped > skips.length)
    lines.push(
      `${plural(skipped - skips.length, "other shard was", "other shards were")} not fully checked\n`,
    );
  return lines.join("");
}

const digestColumns: readonly Column<ApiType<"RowsDigest">>[] = [
  { title: "KIND", cell: ({ kind }) => kind },
  { title: "NODE", cell: ({ node }) => node },
  { title: "ROWS", cell: ({ rows }) => rows, right: true },
  { title: "BYTES", cell: ({ bytes }) => bytes, right: true },
  { title: "HASH", cell: ({ hash }) => hash },
];

function mismatchText(mismatch: ApiType<"Mismatch">): string {
  const { shard, found_in: checked, found_at: at, index, resolved, digests } = mismatch;
  const position = `index ${index}${checked === shard ? "" : ` of shard ${checked}`}`;
  const outcome = resolved ? "a later check has passed" : "nothing was repaired";
  return `\n${nameOf(shard)}: the replicas differed at ${position}, at ${at}; ${outcome}\n${table(digestColumns, digests)}`;
}

async function start(context: Context, given: string): Promise<number> {
  if (!/^\d{0,15}$/.test(given)) throw new UsageError(`shard: expected an id, not ${JSON.stringify(given)}`);
  const receipt = await openAdmin(context).startScrub(given === "" ? {} : { shard: Number(given) });
  if (!context.values.get(wait, true))
    return print(context, receipt, () => "scrubbing; see the result with: kvorum scrub show\n");
  const { result, run } = await follow(context, receipt.id);
  const found = result.mismatches.filter(
    ({ shard, resolved }) => !resolved && shard === (run.shard ?? shard),
  );
  const isClean = run.skipped === 0 && found.length === 0;
  const summary = `${countText(run)}${isClean ? ": all replicas agree" : ""}\n`;
  print(context, result, () => summary + skipsText(run) + found.map(mismatchText).join(""));
  if (found.length > 0)
    throw new CommandError(exitCodes.failed, "replicas differ; see docs/guides/scrub.md for what to do");
  if (run.state === "cancelled") throw new CommandError(exitCodes.failed, "the scrub was cancelled");
  if (run.skipped > 0) throw new CommandError(exitCodes.unavailable, "the scrub is incomplete");
  return exitCodes.ok;
}

/** Polls until the run has ended. It continues on the next placement leader, so an outage is waited out. */
async function follow(context: Context, id: number | undefined): Promise<{ result: Scrub; run: ScrubRun }> {
  const display = progressDisplay(context.io);
  try {
    for (let failures = 0; ; await context.io.sleep(display.intervalMs)) {
      const result = await orOutage(openAdmin(context).getScrub());
      if (result instanceof CommandError) {
        failures += 1;
        if (failures > failuresMax) throw result;
        continue;
      }
      failures = 0;
      const { run, reading } = result;
      if (run === undefined || run.id !== id)
        throw new CommandError(
          exitCodes.failed,
          "a later scrub has replaced the result; see kvorum scrub show",
        );
      if (run.state !== "running") return { result, run };
      const [first] = reading;
      const stage = countText(run);
      const text = first ? `${stage}; read ${bytesText(first.bytes)} of ${nameOf(first.shard)}` : stage;
      display.show({ share: run.checked / run.total, text, stage });
    }
  } finally {
    display.end();
  }
}

const show: Action = {
  flags: [],
  async run(context) {
    const result = await openAdmin(context).getScrub();
    const { shards, run, mismatches } = result;
    const last = run
      ? `requested at ${run.started_at}: ${run.state}, ${countText(run)}\n${skipsText(run)}`
      : "";
    return print(
      context,
      result,
      () => `${scrubText(shards)}\n${last}${mismatches.map(mismatchText).join("")}`,
    );
  },
};

const cancel: Action = {
  flags: [],
  run: async (context) =>
    print(context, await openAdmin(context).cancelScrub(), () => "cancelled the scrub\n"),
};

const all: Action = { flags: [wait], run: start };

/** `kvorum scrub [shard ID | show | cancel]`. Interrupting the command does not cancel the scrub. */
export const scrub: Run = withActions("scrub", [wait], all, { shard: { ...all, names: "id" }, show, cancel });
