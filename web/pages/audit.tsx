import { useState } from "preact/hooks";
import type { AuditFilters, AuditRecord, Tone } from "../api/types.ts";
import { plural, time } from "../logic/format.ts";
import { hrefOf, type Route } from "../logic/route.ts";
import { filtersIn, resolveFilters } from "../logic/selection.ts";
import { navigate } from "../state/browser.ts";
import { useDashboard } from "../state/dashboard.ts";
import { usePoll } from "../state/use-poll.ts";
import { Badge, Card, PageHead, Select, submitting } from "../ui/basics.tsx";
import { type Column, PagedTable, useCursors } from "../ui/table.tsx";
import { TextField } from "../ui/text-field.tsx";

const pauseMs = 5_000;
const pageRecords = 25;

const types: readonly (readonly [AuditRecord["type"] | "", string])[] = [
  ["", "all"],
  ["admin", "administration"],
  ["data", "data operations"],
  ["denied", "denied requests"],
  ["auth", "rejected credentials"],
];

const tones: Readonly<Record<AuditRecord["outcome"], Tone>> = {
  ok: "good",
  started: "info",
  partial: "warning",
  unknown: "warning",
  failed: "critical",
  denied: "critical",
};

const columns: readonly Column<AuditRecord>[] = [
  { title: "Time", class: "muted", cell: (record) => <span title={record.time}>{time(record.time)}</span> },
  { title: "Token", class: "clipped", cell: ({ by }) => <a href={hrefOf("audit", { by })}>{by}</a> },
  { title: "Operation", class: "strong", cell: ({ operation }) => operation },
  { title: "Target", class: "wide mono", cell: ({ target }) => target },
  {
    title: "Action",
    class: "mono clipped",
    cell: ({ action }) => <span title={action}>{action ?? "–"}</span>,
  },
  {
    title: "Count",
    class: "number",
    cell: ({ type, count }) =>
      count === undefined ? "–" : plural(count, type === "denied" || type === "auth" ? "request" : "key"),
  },
  {
    title: "Outcome",
    cell: ({ outcome, code }) => (
      <Badge tone={tones[outcome]}>{code ? `${outcome}: ${code}` : outcome}</Badge>
    ),
  },
  { title: "Address", class: "mono minor", cell: ({ address }) => address || "–" },
  { title: "Through", class: "muted minor", cell: ({ server, protocol }) => `${server}, ${protocol}` },
];

export function AuditPage({ parameters }: Route) {
  const { action: _, ...filters } = filtersIn(parameters);
  const href = hrefOf("audit", filters);
  return (
    <>
      <PageHead title="Audit" />
      <Records key={href} filters={filters} />
    </>
  );
}

function Records({ filters }: { readonly filters: Readonly<Record<keyof AuditFilters, string>> }) {
  const { api } = useDashboard();
  const [draft, setDraft] = useState(filters);
  const [resolved] = useState(() => resolveFilters(filtersIn(filters), api.nowMs()));
  const { cursor, pager } = useCursors();
  const page = usePoll(
    `page ${cursor}`,
    () => api.audit(resolved, cursor, pageRecords),
    cursor === undefined ? pauseMs : undefined,
  );
  const field = (name: "since" | "until" | "by", label: string, placeholder: string) => (
    <TextField
      label={label}
      placeholder={placeholder}
      value={draft[name]}
      onChange={(text) => setDraft({ ...draft, [name]: text })}
    />
  );
  const isFiltered = Object.values(filters).some((text) => text !== "");
  const isEdited = hrefOf("audit", draft) !== hrefOf("audit", filters);
  const note = isEdited ? <Badge tone="warning">edited filters not applied</Badge> : "newest first";
  return (
    <Card title="Records" note={note}>
      <form class="body" onSubmit={submitting(() => navigate(hrefOf("audit", draft)))}>
        <div class="fields">
          {field("since", "Since", "2h, or RFC 3339")}
          {field("until", "Until", "now")}
          {field("by", "Token name", "any")}
          <Select
            label="Type"
            value={draft.type}
            options={types}
            onChange={(type) => setDraft({ ...draft, type })}
          />
          <button type="submit">Filter</button>
          {isFiltered && (
            <a class="button" href={hrefOf("audit")}>
              Clear
            </a>
          )}
        </div>
      </form>
      <PagedTable
        from={page}
        pager={isEdited ? undefined : pager}
        stacks
        columns={columns}
        keyOf={({ id }) => id}
        empty={isFiltered ? "No record matches." : "The audit log is empty."}
      />
    </Card>
  );
}
