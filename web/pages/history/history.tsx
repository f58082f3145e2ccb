import { useLayoutEffect, useState } from "preact/hooks";
import type { Scope, Version } from "../../api/types.ts";
import { visible } from "../../logic/keys.ts";
import { grantsText } from "../../logic/permissions.ts";
import { hrefOf } from "../../logic/route.ts";
import { type Filters, filtersAround, historyHref, selectionOf, whyNoUndo } from "../../logic/selection.ts";
import { navigate } from "../../state/browser.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { useFocus } from "../../state/focus.ts";
import { usePoll } from "../../state/use-poll.ts";
import { useUndo } from "../../state/use-undo.ts";
import { Badge, Card, Select, submitting } from "../../ui/basics.tsx";
import { type Column, PagedTable, useCursors } from "../../ui/table.tsx";
import { TextField } from "../../ui/text-field.tsx";
import { CommitTime, Listing, originColumns, ScopeText, typeColumn, windowNote } from "./parts.tsx";
import { Preview, Run } from "./undo.tsx";

const pageChanges = 25;

interface HistoryProps {
  readonly scope: Scope;
  readonly filters: Filters;
}

/** One form selects both the changes that are listed and those that an undo reverts. */
export function HistoryView({ scope, filters }: HistoryProps) {
  const { api, access, may, cluster, undo } = useDashboard();
  const preview = useUndo(api);
  const [draft, setDraft] = useState(filters);
  const [reloads, setReloads] = useState(0);
  const edit = (next: Filters): void => {
    if (undo.job?.state === "done") undo.discard();
    setDraft(next);
  };
  const listed = historyHref(scope, filters);
  const drafted = historyHref(scope, draft);
  // A link that opens this view is gone, but the button History keeps the focus.
  const form = useFocus<HTMLFormElement>(scope.key !== undefined);
  // A link has changed the filters. Another prefix keeps the draft.
  useLayoutEffect(() => {
    if (listed === drafted) return;
    setDraft(filters);
    form.current?.focus();
  }, [hrefOf("", filters)]);
  // A preview can be applied only while the page shows its selection.
  useLayoutEffect(preview.discard, [drafted]);
  const list = (): void => (listed === drafted ? setReloads(reloads + 1) : navigate(drafted));
  const startPreview = (): void => {
    edit(draft);
    navigate(drafted);
    preview.start({ selection: selectionOf(scope, draft, api.nowMs()) }, drafted);
  };
  const obstacle = !may.writesKeys
    ? `An undo and its preview need write access to these keys. Your token has only: ${grantsText(access)}`
    : cluster.data?.status?.cluster.standby === true
      ? "A standby accepts no undo. Run it on the primary."
      : whyNoUndo(draft);
  const field = (name: keyof Filters, label: string, placeholder: string) => (
    <TextField
      label={label}
      class="mono"
      placeholder={placeholder}
      value={draft[name]}
      onChange={(text) => edit({ ...draft, [name]: text })}
    />
  );
  return (
    <div class="history">
      <Card title="Selection">
        <form ref={form} class="focused" tabIndex={-1} onSubmit={submitting(list)}>
          <div class="body">
            <p>
              Changes of <ScopeText scope={scope} />.{" "}
              {scope.key !== undefined && (
                <a href={historyHref({ ...scope, key: undefined }, draft)}>
                  Select {scope.prefix === "" ? "all keys" : "the prefix"}
                </a>
              )}
            </p>
            {field("since", "Since", "10m, or 2026-03-01T12:00:00Z")}
            {field("until", "Until", "now")}
            {field("by", "Author", "any")}
            {field("action", "Action", "any")}
            <Select
              label="Type"
              value={draft.type}
              options={[
                ["", "any"],
                ["put", "put"],
                ["delete", "delete"],
                ["expire", "expire"],
              ]}
              onChange={(type) => edit({ ...draft, type })}
            />
          </div>
          <footer>
            <button type="submit">List changes</button>
            <button type="button" class="primary" disabled={obstacle !== undefined} onClick={startPreview}>
              Preview undo
            </button>
            {obstacle !== undefined && <span class="note">{obstacle}</span>}
          </footer>
        </form>
      </Card>
      <div class="stack">
        <Preview preview={preview} />
        <Run href={listed} />
        <Changes
          key={`${listed} ${reloads} ${undo.job?.state}`}
          scope={scope}
          filters={filters}
          isEdited={listed !== drafted}
        />
      </div>
    </div>
  );
}

/** @param isEdited - whether the form shows other filters than these */
function Changes({ scope, filters, isEdited }: HistoryProps & { readonly isEdited: boolean }) {
  const { api } = useDashboard();
  const { keyspace, prefix } = scope;
  const [selection] = useState(() => selectionOf(scope, filters, api.nowMs()));
  const { cursor, pager } = useCursors();
  const page = usePoll(`page ${cursor}`, () =>
    api.history(selection, { cursor, limit: pageChanges, values: false }),
  );
  const columns: Column<Version>[] = [
    { title: "Time", class: "muted", cell: ({ time }) => <CommitTime micros={time} /> },
    typeColumn,
    {
      title: "Key",
      class: "wide mono",
      cell: ({ key }) => <a href={hrefOf("data", { keyspace, prefix, key })}>{visible(key)}</a>,
    },
    ...originColumns.map((column) => ({ ...column, class: `${column.class} minor` })),
    {
      title: "Select",
      cell: (change) =>
        change.type !== "expire" && (
          <a href={historyHref(scope, filtersAround(change))}>
            <span class="minor">this </span>
            {change.action === undefined ? "change" : "action"}
          </a>
        ),
    },
  ];
  const isFiltered = Object.values(filters).some((text) => text !== "");
  const controls = isFiltered ? <a href={historyHref(scope)}>Clear the selection</a> : undefined;
  const note = isEdited ? (
    <Badge tone="warning">edited filters not applied</Badge>
  ) : (
    windowNote(page.data?.earliest)
  );
  return (
    <Card title="Recent changes" note={note} controls={controls}>
      <Listing from={page} keyspace={keyspace}>
        <PagedTable
          from={page}
          pager={isEdited ? undefined : pager}
          columns={columns}
          keyOf={({ time, key }) => `${time} ${key}`}
          empty="No change within the window matches."
        />
      </Listing>
    </Card>
  );
}
