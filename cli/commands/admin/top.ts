import type { ApiType } from "#proto";
import { fetchOne, print } from "../../api/documents.ts";
import { json } from "../../args/flags.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { shellWord } from "../../output/shell.ts";
import { bytesText, type Column, table } from "../../output/table.ts";
import { plainText } from "../../output/values.ts";
import { topRows } from "./flags.ts";

const refreshMs = 2_000;
const defaultRows = 10;
/** The lines of a report besides the rows of its tables. */
const frameLines = 13;

/** Shows one report or, on a terminal, a view that refreshes until it is interrupted. */
export const top: Run = async (context) => {
  const { values, io } = context;
  if (io.outIsTerminal && !values.get(json, false)) return refresh(context);
  const report = await fetchTop(context, defaultRows);
  return print(context, report, () => reportText(report));
};

function fetchTop(context: Context, rows: number): Promise<ApiType<"Top">> {
  return fetchOne<"Top">(context, "/v1/top", { limit: `${context.values.get(topRows, rows)}` });
}

/** Keeps the last report while the cluster is unavailable. A signal ends the process, and leaves the view. */
async function refresh(context: Context): Promise<number> {
  const { io } = context;
  let text: string | undefined;
  for (;;) {
    let notice = "";
    try {
      // The list of tokens can have twice as many rows as the other two.
      const fitting = Math.floor(((io.outRows?.() ?? Number.POSITIVE_INFINITY) - frameLines) / 4);
      text = reportText(await fetchTop(context, Math.max(3, Math.min(defaultRows, fitting))));
    } catch (error) {
      const isTransient = error instanceof CommandError && error.exitCode === exitCodes.unavailable;
      if (!isTransient || text === undefined) throw error;
      notice = `Not updated: ${plainText(error.message)}\n`;
    }
    // Starts at the top, cuts long lines instead of wrapping them, and erases what is left of the last view.
    io.out(`\u001b[H\u001b[?7l${(notice + text).replaceAll("\n", "\u001b[K\n")}\u001b[?7h\u001b[J`);
    await io.sleep(refreshMs);
  }
}

function rateText(perS = 0): string {
  return perS >= 100 || perS === 0 ? perS.toFixed(0) : perS.toFixed(perS >= 1 ? 1 : 2);
}

const keyColumns: readonly Column<ApiType<"TopKey"> | ApiType<"TopValue">>[] = [
  { title: "KEYSPACE", cell: ({ keyspace }) => plainText(keyspace) },
  { title: "KEY", cell: ({ key, truncated }) => plainText(key) + (truncated === true ? "…" : "") },
];

const hotColumns: readonly Column<ApiType<"TopKey">>[] = [
  { title: "READS/S", right: true, cell: (key) => rateText(key.reads_per_s) },
  { title: "WRITES/S", right: true, cell: (key) => rateText(key.writes_per_s) },
  { title: "ERROR", right: true, cell: ({ error_per_s: error }) => (error ? `±${rateText(error)}` : "") },
  ...keyColumns,
];

const valueColumns: readonly Column<ApiType<"TopValue">>[] = [
  { title: "SIZE", right: true, cell: ({ bytes }) => bytesText(bytes) },
  { title: "SEEN IN", cell: ({ operation }) => operation },
  ...keyColumns,
];

const tokenColumns: readonly Column<ApiType<"TopToken">>[] = [
  { title: "REQUESTS/S", right: true, cell: (token) => rateText(token.requests_per_s) },
  { title: "HELD/S", right: true, cell: (token) => rateText(token.held_per_s) },
  { title: "REJECTED/S", right: true, cell: (token) => rateText(token.rejected_per_s) },
  { title: "BYTES/S", right: true, cell: (token) => bytesText(Math.round(token.bytes_per_s)) },
  { title: "TOKEN", cell: ({ name }) => plainText(name) },
  {
    title: "BUSIEST ADDRESS",
    cell: ({ address, address_share: share = 0 }) =>
      address && `${plainText(address)} (${Math.round(share * 100)} %)`,
  },
];

function reportText(report: ApiType<"Top">): string {
  const { keys, values, tokens, sources, missing, reads_per_s: reads } = report;
  const section = <Row>(title: string, columns: readonly Column<Row>[], rows: readonly Row[]): string =>
    rows.length === 0 ? `\n${title}: none\n` : `\n${title}\n${table(columns, rows)}`;
  const scope =
    reads === undefined
      ? "only this token and its keys"
      : `${rateText(reads)} reads/s, ${rateText(report.writes_per_s)} writes/s`;
  // A flood that waits for its share can have fewer requests than the tokens that it slows down.
  const [suspect] = tokens.toSorted((a, b) => b.held_per_s - a.held_per_s);
  return [
    `The last minute on ${sources.length} ${sources.length === 1 ? "process" : "processes"}: ${scope}\n`,
    missing.length === 0 ? "" : `Incomplete: no report from ${plainText(missing.join(", "))}\n`,
    section("Hottest keys", hotColumns, keys),
    section("Largest values", valueColumns, values),
    section("Busiest tokens", tokenColumns, tokens),
    reads === undefined || suspect === undefined ? "" : `\n${nextStep(suspect)}\n`,
  ].join("");
}

function nextStep({ name, stored }: ApiType<"TopToken">): string {
  return stored === true
    ? `To throttle a token: kvorum tokens set ${shellWord(plainText(name))} --requests-per-s N (or --bytes-per-s N)`
    : `Only a stored token can be throttled. Give the clients of ${plainText(name)} one: kvorum tokens create`;
}
