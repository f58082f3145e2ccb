import { fromJson, textOf } from "#client/internal";
import type { Top } from "../api/types.ts";
import { bytes, names, percent, rate } from "../logic/format.ts";
import { visible } from "../logic/keys.ts";
import { hrefOf } from "../logic/route.ts";
import { useDashboard } from "../state/dashboard.ts";
import { usePoll } from "../state/use-poll.ts";
import { Card, Loaded, Meter, Notice, PageHead } from "../ui/basics.tsx";
import { type Column, Table } from "../ui/table.tsx";

const pauseMs = 2_000;
const rows = 50;
const pageRows = 10;

type KeyRow = Top["keys" | "values"][number];

/** A truncated key cannot be opened, so it links to the keys that start like it. */
const keyColumns: readonly Column<KeyRow>[] = [
  {
    title: "Key",
    class: "wide mono",
    cell: ({ keyspace, key, truncated }) => {
      const text = textOf(fromJson(key));
      const href = hrefOf("data", { keyspace, [truncated ? "prefix" : "key"]: text });
      return <a href={href}>{visible(text) + (truncated ? "…" : "")}</a>;
    },
  },
  { title: "Keyspace", class: "muted minor", cell: ({ keyspace }) => keyspace },
];

const hotColumns: readonly Column<Top["keys"][number]>[] = [
  ...keyColumns,
  { title: "Reads/s", class: "number", cell: (key) => rate(key.reads_per_s) },
  { title: "Writes/s", class: "number", cell: (key) => rate(key.writes_per_s) },
  {
    title: "Error",
    class: "number muted minor",
    cell: ({ error_per_s: error }) => (error === 0 ? "exact" : `±${rate(error)}`),
  },
];

const valueColumns: readonly Column<Top["values"][number]>[] = [
  ...keyColumns,
  { title: "Size", class: "number", cell: (value) => bytes(value.bytes) },
  { title: "Seen in", class: "muted", cell: ({ operation }) => operation },
];

export function TopPage() {
  const { api } = useDashboard();
  const top = usePoll("top", () => api.top(rows), pauseMs);
  return (
    <>
      <PageHead title="Top">
        {top.data !== undefined && <span class="note">The last minute on {names(top.data.sources)}</span>}
      </PageHead>
      <Loaded from={top}>{(data) => <Lists top={data} />}</Loaded>
    </>
  );
}

function Lists({ top }: { readonly top: Top }) {
  const { keys, values, missing, reads_per_s: reads, writes_per_s: writes } = top;
  const note =
    reads === undefined
      ? "of the keys that your token may read"
      : `all keys together: ${rate(reads)} reads/s, ${rate(writes)} writes/s`;
  return (
    <>
      {missing.length > 0 && (
        <Notice tone="warning">The lists are incomplete: there is no report from {names(missing)}.</Notice>
      )}
      <Tokens tokens={top.tokens} />
      <div class="halves">
        <Card title="Hottest keys" note={note}>
          <Table
            columns={hotColumns}
            rows={keys}
            keyOf={(row) => keys.indexOf(row)}
            pageRows={pageRows}
            empty="No key stands out."
          />
        </Card>
        <Card title="Largest values" note="read or written">
          <Table
            columns={valueColumns}
            rows={values}
            keyOf={(row) => values.indexOf(row)}
            pageRows={pageRows}
            empty="No value was read or written."
          />
        </Card>
      </div>
    </>
  );
}

function Tokens({ tokens }: Pick<Top, "tokens">) {
  const { may } = useDashboard();
  const most = Math.max(...tokens.map((token) => token.requests_per_s));
  const mostBytes = Math.max(...tokens.map((token) => token.bytes_per_s));
  const columns: Column<Top["tokens"][number]>[] = [
    { title: "Token", class: "wide strong", cell: ({ name }) => visible(name) },
    {
      title: "Busiest address",
      class: "mono minor",
      cell: ({ address, address_share: share }) => (address ? `${address} (${percent(share)})` : "–"),
    },
    {
      title: "Requests/s",
      class: "number",
      cell: ({ requests_per_s: perS }) => [rate(perS), <Meter key="meter" share={perS / most} />],
    },
    {
      title: "Bytes/s",
      class: "number",
      cell: ({ bytes_per_s: perS }) => [
        bytes(Math.round(perS)),
        <Meter key="meter" share={perS / mostBytes} />,
      ],
    },
    { title: "Held/s", class: "number", cell: (token) => rate(token.held_per_s) },
    { title: "Rejected/s", class: "number", cell: (token) => rate(token.rejected_per_s) },
  ];
  if (may.changesCluster)
    columns.push({
      title: "Throttle",
      cell: ({ name, stored }) =>
        stored ? (
          <a href={hrefOf("tokens", { name })}>Set rates</a>
        ) : (
          <span class="muted">needs a stored token</span>
        ),
    });
  return (
    <Card title="Busiest tokens" note={may.seesCluster ? undefined : "only your own"}>
      <Table
        stacks
        columns={columns}
        rows={tokens}
        keyOf={({ name }) => name}
        pageRows={pageRows}
        empty="No token has sent a data request."
      />
    </Card>
  );
}
