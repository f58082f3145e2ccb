/**
 * The admin operations on scrubs (R106).
 * @module
 */
import { type ApiType, formatTimeToMs } from "#proto";
import { type Model, nameOf } from "../../model/model.ts";
import type { CommandOf } from "../../state/commands.ts";
import type { ScrubRow, ScrubRun } from "../../state/records.ts";
import { descriptorOf, differingKinds, progressOf } from "../../state/scrubs.ts";
import { type AdminContext, type Handler, type Respond, readOnly, submit } from "../request/context.ts";
import { AdminError } from "../request/parameters.ts";
import { scrubSummary } from "../views/scrub-views.ts";

const mismatchesListedMax = 100;

export const scrubHandlers: Readonly<Record<string, Handler>> = {
  "scrub.get": readOnly((context, parameters) => {
    parameters.end();
    return scrubView(context);
  }),
  "scrub.start": (context, parameters, respond) => {
    const shard = parameters.integer("shard", 0);
    parameters.end();
    const { state } = context.model;
    if (shard !== undefined && descriptorOf(state, shard) === undefined)
      throw new AdminError("not_found", `shard ${shard} not found`);
    const last = state.scrubRun;
    const id = last?.state === "running" ? last.id : (last?.id ?? 0) + 1;
    change(context, { name: "scrub.start", id, ...(shard === undefined ? {} : { shard }) }, 202, respond);
  },
  "scrub.cancel": (context, parameters, respond) => {
    parameters.end();
    const id = context.model.state.scrubRun?.id ?? 0;
    change(context, { name: "scrub.end", id, state: "cancelled", skips: [] }, 200, respond);
  },
};

function change(
  context: AdminContext,
  command: CommandOf<"scrub.start" | "scrub.end">,
  status: number,
  respond: Respond,
): void {
  submit(context, { command, status, body: { id: command.id }, isOperation: false }, respond);
}

function scrubView({ model, scrubbing }: AdminContext): ApiType<"Scrub"> {
  const { scrubs, scrubRun } = model.state;
  // The command takes its verdict from this list, so the limit must not drop the requested shard.
  const rankOf = ({ id, state }: ScrubRow): number =>
    id === scrubRun?.shard ? 0 : state === "mismatch" ? 1 : 2;
  const mismatches = [...scrubs.values()]
    .filter((row) => row.mismatch !== undefined)
    .sort((a, b) => rankOf(a) - rankOf(b) || a.id - b.id)
    .slice(0, mismatchesListedMax)
    .flatMap((row) => mismatchView(model, row) ?? []);
  const run = scrubRun === undefined ? {} : { run: runView(model, scrubRun) };
  return { shards: scrubSummary(model), reading: scrubbing?.() ?? [], mismatches, ...run };
}

function runView({ state }: Model, run: ScrubRun): ApiType<"ScrubRun"> {
  const isRunning = run.state === "running";
  const { total, checked } = isRunning ? progressOf(state, run) : run;
  return {
    id: run.id,
    state: run.state,
    ...(run.shard === undefined ? {} : { shard: run.shard }),
    started_at: formatTimeToMs(run.startedMicros),
    total,
    checked,
    skipped: isRunning ? 0 : total - checked,
    skips: run.skips,
  };
}

function mismatchView(model: Model, { id, state, mismatch }: ScrubRow): ApiType<"Mismatch"> | undefined {
  if (mismatch === undefined) return undefined;
  const digests = differingKinds(mismatch).flatMap((kind) =>
    mismatch.replicas.flatMap(({ nodeId, digests }) =>
      digests.filter((one) => one.kind === kind).map((one) => ({ node: nameOf(model, nodeId), ...one })),
    ),
  );
  const { group, index, atMicros } = mismatch;
  return {
    shard: id,
    resolved: state !== "mismatch",
    found_at: formatTimeToMs(atMicros),
    found_in: group,
    index,
    digests,
  };
}
