import { useState } from "preact/hooks";
import type { Scope, Version } from "../../api/types.ts";
import { bytes, exactTime } from "../../logic/format.ts";
import { historyHref } from "../../logic/selection.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { usePoll, useRefresh } from "../../state/use-poll.ts";
import { Card } from "../../ui/basics.tsx";
import { type Column, PagedTable, useCursors } from "../../ui/table.tsx";
import { Comparison } from "./comparison.tsx";
import { CommitTime, Listing, originColumns, typeColumn, windowNote } from "./parts.tsx";

const pageVersions = 8;

interface VersionsProps {
  readonly scope: Scope & { readonly key: string };
  /** The versions are loaded again when this changes. */
  readonly version: number;
}

/** The versions of one key, which need not exist, and the diff of the chosen one. */
export function Versions({ scope, version }: VersionsProps) {
  const { api, may } = useDashboard();
  const { cursor, pager } = useCursors();
  const page = usePoll(`page ${cursor}`, () =>
    api.history(scope, { cursor, limit: pageVersions, values: true }),
  );
  useRefresh(page, version);
  const [chosen, choose] = useState<{ cursor: string | undefined; version: Version } | undefined>(undefined);
  // A chosen version stays while new ones push it off the page.
  const shown = chosen !== undefined && chosen.cursor === cursor ? chosen.version : page.data?.items[0];
  const columns: Column<Version>[] = [
    {
      title: "Time",
      cell: (one) => (
        <button
          type="button"
          class="link"
          aria-pressed={one.time === shown?.time}
          onClick={() => choose({ cursor, version: one })}
        >
          <CommitTime micros={one.time} />
        </button>
      ),
    },
    typeColumn,
    ...originColumns,
    { title: "Size", class: "number", cell: ({ content }) => bytes(content?.value.length) },
  ];
  return (
    <>
      <Card title="Versions" note={windowNote(page.data?.earliest)}>
        <Listing from={page} keyspace={scope.keyspace}>
          <PagedTable
            from={page}
            pager={pager}
            columns={columns}
            keyOf={({ time }) => time}
            empty="This key has no change within the window."
          />
        </Listing>
      </Card>
      {shown !== undefined && page.error === undefined && (
        <Comparison key={shown.time} keyspace={scope.keyspace} version={shown}>
          {may.writesKeys && shown.type !== "expire" && (
            <a class="button" href={historyHref(scope, { since: exactTime(shown.time) })}>
              Undo from here…
            </a>
          )}
        </Comparison>
      )}
    </>
  );
}
