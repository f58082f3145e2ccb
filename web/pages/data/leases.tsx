import { fromJson, textOf } from "#client/internal";
import type { Lease, ListedLease } from "../../api/types.ts";
import { count, duration, plural, time } from "../../logic/format.ts";
import { visible } from "../../logic/keys.ts";
import { hrefOf, type Route } from "../../logic/route.ts";
import { navigate } from "../../state/browser.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { useAction } from "../../state/use-action.ts";
import { usePoll } from "../../state/use-poll.ts";
import { Card, Empty, Failure, Loaded, PageHead } from "../../ui/basics.tsx";
import { ConfirmButton } from "../../ui/confirm.tsx";
import { type Column, PagedTable, Table, useCursors } from "../../ui/table.tsx";

const pauseMs = 5_000;

const columns: readonly Column<ListedLease>[] = [
  { title: "Lease", class: "wide mono", cell: ({ id }) => <a href={hrefOf("leases", { id })}>{id}</a> },
  { title: "Keys", class: "number", cell: (lease) => count(lease.key_count) },
  { title: "TTL", class: "number", cell: (lease) => duration(lease.ttl_ms) },
  { title: "Expires", class: "number", cell: ({ expires }) => (expires === null ? "never" : time(expires)) },
];

const keyColumns: readonly Column<Lease["keys"][number]>[] = [
  { title: "Keyspace", cell: ({ keyspace }) => keyspace },
  {
    title: "Key",
    class: "wide mono",
    cell: ({ keyspace, key }) => (
      <a href={hrefOf("data", { keyspace, key: textOf(fromJson(key)) })}>{visible(textOf(fromJson(key)))}</a>
    ),
  },
];

export function LeasesPage({ parameters: { id } }: Route) {
  const { api } = useDashboard();
  const { cursor, pager } = useCursors();
  const page = usePoll(`page ${cursor}`, () => api.leases(cursor), pauseMs);
  const onRevoked = (): void => {
    page.refresh();
    navigate(hrefOf("leases"));
  };
  return (
    <>
      <PageHead title="Leases" />
      <div class="browser">
        <Card title="Live leases">
          <PagedTable
            from={page}
            pager={pager}
            columns={columns}
            keyOf={(lease) => lease.id}
            empty="No client holds a lease."
          />
        </Card>
        <div class="stack">
          {id === undefined ? (
            <div class="card minor">
              <Empty>Select a lease to see the keys that end with it.</Empty>
            </div>
          ) : (
            <LeaseKeys key={id} id={id} onRevoked={onRevoked} />
          )}
        </div>
      </div>
    </>
  );
}

function LeaseKeys({ id, onRevoked }: { readonly id: string; readonly onRevoked: () => void }) {
  const { api, may } = useDashboard();
  const lease = usePoll(id, () => api.lease(id), pauseMs);
  const revocation = useAction();
  const revoke = lease.data !== undefined && (
    <ConfirmButton
      label="Revoke…"
      class="danger"
      question="Revoke this lease?"
      verb="Revoke lease"
      disabled={revocation.isBusy}
      onConfirm={() => revocation.run(() => api.revokeLease(id).then(onRevoked))}
    >
      This permanently deletes the attached keys, now {plural(lease.data.keys.length, "key")}. The holder
      loses the lease.
    </ConfirmButton>
  );
  const controls = may.revokesLeases ? (
    revoke
  ) : (
    <span class="note">A revocation needs write access to all keyspaces.</span>
  );
  return (
    <Card takesFocus title="Attached keys" note={<span class="mono">{visible(id)}</span>} controls={controls}>
      <Failure error={revocation.error} />
      <Loaded from={lease}>
        {({ keys }) => (
          <Table
            columns={keyColumns}
            rows={keys}
            keyOf={(row) => JSON.stringify(row)}
            empty="No key is attached."
          />
        )}
      </Loaded>
    </Card>
  );
}
