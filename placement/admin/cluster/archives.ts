/**
 * The admin operations on the records of archives (R94).
 * @module
 */
import { archiveLimits, shortArchiveId, timeMicrosMax } from "#proto";
import type { ArchiveReport } from "../../state/records.ts";
import {
  type AdminContext,
  type Handler,
  list,
  type Respond,
  readOnly,
  submit,
  uncommittedResponse,
} from "../request/context.ts";
import { AdminError, Parameters } from "../request/parameters.ts";
import { archiveViews } from "../views/archive-views.ts";

export const archiveHandlers: Readonly<Record<string, Handler>> = {
  "archives.list": readOnly(({ model }, parameters) => {
    parameters.end();
    return list(archiveViews(model));
  }),
  "archives.report": reportArchive,
  "archives.base": changeArchive("archive.base"),
  "archives.forget": changeArchive("archive.forget"),
};

function changeArchive(name: "archive.base" | "archive.forget"): Handler {
  return (context, parameters, respond) => {
    const id = parameters.requiredText("name");
    parameters.end();
    if (!context.model.state.archives.has(id)) throw new AdminError("not_found", `archive ${id} not found`);
    submit(
      context,
      { command: { name, archive: id }, status: 200, body: { id }, isOperation: false },
      respond,
    );
  };
}

/** A report replaces the previous one, so it needs no idempotency record, and evicts none. */
function reportArchive({ model, record }: AdminContext, parameters: Parameters, respond: Respond): void {
  const cluster = parameters.requiredText("cluster");
  const baseServedMicros = parameters.integer("base_served", 1) ?? 0;
  const report = reportOf(parameters);
  if (cluster !== model.state.cluster?.id)
    throw new AdminError("conflict", "the archive belongs to another cluster");
  record({ name: "archive.report", report, baseServedMicros }, (result) => {
    if (typeof result === "string") return respond(uncommittedResponse(result));
    if (!result.ok) return respond({ kind: "error", code: "conflict", detail: result.detail });
    const request = result.value === 0 ? {} : { base_request: result.value };
    respond({ kind: "ok", status: 200, body: { id: shortArchiveId(report.archive), ...request } });
  });
}

function reportOf(parameters: Parameters): ArchiveReport {
  const keyspace = optionalText(parameters, "keyspace");
  const error = optionalText(parameters, "error");
  const checkAgeMs = parameters.integer("check_age_ms", 0);
  const restorable = parameters.take("restorable");
  const loss = parameters.take("loss");
  const report: ArchiveReport = {
    archive: textOf(parameters, "archive"),
    by: textOf(parameters, "by"),
    location: textOf(parameters, "location"),
    gaps: gapsOf(parameters.take("gaps")),
    gapCount: parameters.integer("gap_count", 0) ?? 0,
    gapMs: parameters.integer("gap_ms", 0) ?? 0,
    lagMs: parameters.integer("lag_ms", 0) ?? 0,
    isDamaged: parameters.boolean("damaged") ?? false,
    isStopped: parameters.boolean("stopped") ?? false,
    ...(keyspace === undefined ? {} : { keyspace }),
    ...(restorable === undefined ? {} : { restorable: periodOf(fieldsOf("restorable", restorable)) }),
    ...(checkAgeMs === undefined ? {} : { checkAgeMs }),
    ...(loss === undefined ? {} : { loss: lossOf(fieldsOf("loss", loss)) }),
    ...(error === undefined ? {} : { error }),
  };
  parameters.end();
  return report;
}

function gapsOf(value: unknown): ArchiveReport["gaps"] {
  if (!Array.isArray(value) || value.length > archiveLimits.gapsMax)
    throw new AdminError("bad_parameter", `gaps: must be a list of at most ${archiveLimits.gapsMax}`);
  return value.map((gap) => {
    const fields = fieldsOf("gaps", gap);
    return { ...periodOf(fields), reason: textOf(fields, "reason") };
  });
}

function periodOf(fields: Parameters): { readonly from: number; readonly to: number } {
  return { from: timeOf(fields, "from"), to: timeOf(fields, "to") };
}

function lossOf(fields: Parameters): NonNullable<ArchiveReport["loss"]> {
  return { time: timeOf(fields, "time"), detail: textOf(fields, "detail") };
}

function timeOf(fields: Parameters, name: string): number {
  return fields.integer(name, 0, timeMicrosMax) ?? 0;
}

function fieldsOf(name: string, value: unknown): Parameters {
  if (typeof value === "object" && value !== null) return new Parameters({ ...value });
  throw new AdminError("bad_parameter", `${name}: must be an object`);
}

function textOf(fields: Parameters, name: string): string {
  const text = fields.requiredText(name);
  if ([...text].length <= archiveLimits.textLengthMax) return text;
  throw new AdminError(
    "bad_parameter",
    `${name}: must have at most ${archiveLimits.textLengthMax} characters`,
  );
}

function optionalText(fields: Parameters, name: string): string | undefined {
  return fields.has(name) ? textOf(fields, name) : undefined;
}
