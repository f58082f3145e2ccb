import type { ApiType } from "#proto";
import { openApi } from "../../api/api.ts";
import { pagesOf, printList } from "../../api/documents.ts";
import { periodOf } from "../../api/keys.ts";
import { json } from "../../args/flags.ts";
import type { Run } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";
import type { Column } from "../../output/table.ts";
import * as flags from "./audit-flags.ts";

type AuditRecord = ApiType<"AuditRecord">;

const pageRecords = 1_000;

/** The server has escaped all text that users control. */
const columns: readonly Column<AuditRecord>[] = [
  { title: "TIME", cell: ({ time }) => time },
  { title: "BY", cell: ({ by }) => by },
  { title: "ADDRESS", cell: ({ address }) => address },
  { title: "SERVER", cell: ({ server }) => server },
  { title: "VIA", cell: ({ protocol }) => protocol },
  { title: "OPERATION", cell: ({ operation }) => operation },
  { title: "OUTCOME", cell: ({ outcome, code }) => (code === undefined ? outcome : `${outcome} (${code})`) },
  { title: "COUNT", cell: ({ count }) => count, right: true },
  { title: "ACTION", cell: ({ action }) => action },
  { title: "TARGET", cell: ({ target }) => target },
];

/** `kvorum audit` */
export const audit: Run = async (context) => {
  const { values, io } = context;
  const api = openApi(context);
  const { since, until } = await periodOf(context, api, "audit");
  const isComplete = since !== undefined || values.get(json, false);
  const limit = values.get(flags.limit, isComplete ? Number.POSITIVE_INFINITY : flags.auditRecordsShown);
  const query = {
    since: since?.toString(),
    until: until?.toString(),
    by: values.get(flags.by),
    type: values.get(flags.type),
    // One more record shows whether the list is complete.
    limit: String(Math.min(limit + 1, pageRecords)),
  };
  const records: AuditRecord[] = [];
  for await (const page of pagesOf<AuditRecord>(api, "/v1/admin/audit", query))
    if (records.push(...page) > limit) break;
  if (records.length === 0) io.err("kvorum: no audit records found\n");
  else printList(context, columns, records.slice(0, limit));
  if (records.length > limit) io.err("kvorum: older records are not shown; raise --limit\n");
  return exitCodes.ok;
};
