import type { ApiType } from "#proto";
import { formatTime } from "#proto/times";
import { plural } from "#runtime";
import { openAdmin } from "../../api/admin.ts";
import { print, printList } from "../../api/documents.ts";
import { type Action, withActions } from "../../args/actions.ts";
import { json, wait } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { facts } from "../../output/table.ts";

export type Archive = ApiType<"Archive">;

const pollMs = 500;

/** One line for `kvorum status` and `kvorum doctor`. */
export function archiveText(archive: Archive): string {
  const { id, location, keyspace, state, problem, gap_count: gaps } = archive;
  const parts = [
    state,
    ...(keyspace === undefined ? [] : [`partial: only keyspace ${keyspace}`]),
    `restorable ${restorableText(archive)}`,
    plural(gaps, "gap"),
    `last check ${ageText(archive.check_age_ms)}`,
    `last contact ${ageText(archive.contact_age_ms)}`,
  ];
  return `${id} at ${location}: ${parts.join(", ")}${problem === undefined ? "" : `; ${problem}`}`;
}

function restorableText({ restorable }: Archive): string {
  return restorable === undefined ? "at no time" : `from ${periodText(restorable)}`;
}

function periodText({ from, to }: ApiType<"ArchivePeriod">): string {
  return `${formatTime(from)} to ${formatTime(to)}`;
}

export function ageText(ms: number | undefined): string {
  if (ms === undefined) return "never";
  if (ms < 120_000) return `${Math.round(ms / 1_000)} s ago`;
  return ms < 7_200_000 ? `${Math.round(ms / 60_000)} min ago` : `${Math.round(ms / 3_600_000)} h ago`;
}

function detailsText(archive: Archive): string {
  const { keyspace, problem, gaps, base_request: request } = archive;
  const earlier = archive.gap_count - gaps.length;
  const lines: (readonly [string, string | undefined])[] = [
    ["archive", `${archive.id} at ${archive.location}`],
    ["state", archive.state],
    ["problem", problem],
    ["holds", keyspace === undefined ? "all keyspaces" : `only keyspace ${keyspace} (partial)`],
    ["restorable", restorableText(archive)],
    ["gaps", earlier > 0 ? `${earlier} earlier ones, which kvorum backup verify lists` : undefined],
    ...gaps.map((gap) => ["gap", `${periodText(gap)}  ${gap.reason}`] as const),
    ["last check", ageText(archive.check_age_ms)],
    ["last contact", `${ageText(archive.contact_age_ms)}, by ${archive.by}`],
    ["base", request === undefined ? undefined : `requested at ${formatTime(request)}`],
  ];
  return facts(lines.filter(([, text]) => text !== undefined));
}

/** @param given - the short or the whole id; empty for the only archive */
async function findArchive(context: Context, given: string): Promise<Archive> {
  const all = await openAdmin(context).listArchives();
  const ids = all.map(({ id }) => id).join(", ");
  if (given === "" && all.length > 1) throw new UsageError(`archives: name one of ${ids}`);
  const found = all.find(({ id }) => given === "" || given.startsWith(id));
  if (found !== undefined) return found;
  const what =
    all.length === 0 ? "no archive is recorded" : `archive ${given} not found: expected one of ${ids}`;
  throw new CommandError(exitCodes.notFound, what);
}

const list: Action = {
  flags: [],
  async run(context) {
    const all = await openAdmin(context).listArchives();
    const none = "no archiver has reported: start one with kvorum backup DEST --follow\n";
    if (context.values.get(json, false)) return printList(context, [], all);
    context.io.out(all.map(detailsText).join("\n") || none);
    return exitCodes.ok;
  },
};

async function takeBase(context: Context, given: string): Promise<number> {
  const { id } = requireArchiver(await findArchive(context, given), "no base was requested");
  const receipt = await openAdmin(context).requestArchiveBase(id);
  if (!context.values.get(wait, true)) return print(context, receipt, () => `requested a base of ${id}\n`);
  context.io.err(`waiting for the archiver of ${id} to store a base of each keyspace\n`);
  for (; ; await context.io.sleep(pollMs)) {
    const archive = await findArchive(context, id);
    if (archive.base_request === undefined)
      return print(context, archive, () => `stored a new base in ${archiveText(archive)}\n`);
    requireArchiver(archive, "the request stays until it returns");
  }
}

function requireArchiver(archive: Archive, effect: string): Archive {
  if (archive.state !== "silent" && archive.state !== "stopped") return archive;
  throw new CommandError(exitCodes.unavailable, `archive ${archive.id}: ${archive.problem}\n  ${effect}`);
}

const forget: Action = {
  names: "id",
  flags: [],
  async run(context, given) {
    const { id, location, state } = await findArchive(context, given);
    const receipt = await openAdmin(context).forgetArchive(id);
    if (state !== "silent" && state !== "stopped")
      context.io.err("kvorum: warning: if its archiver still runs, its next report records it again\n");
    return print(context, receipt, () => `forgot archive ${id}; the objects at ${location} stay\n`);
  },
};

/** `kvorum archives [list | base [ID] | forget ID]` */
export const archives: Run = (context) => {
  const base: Action = { ...(context.args.length > 1 ? { names: "id" } : {}), flags: [wait], run: takeBase };
  return withActions("archives", [wait], list, { list, base, forget })(context);
};
