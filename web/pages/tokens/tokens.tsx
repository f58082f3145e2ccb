import { useState } from "preact/hooks";
import type { Token } from "../../api/types.ts";
import { bytes, count, time } from "../../logic/format.ts";
import { hrefOf, type Route } from "../../logic/route.ts";
import { navigate } from "../../state/browser.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { useUnsaved } from "../../state/unsaved.ts";
import { usePoll } from "../../state/use-poll.ts";
import { Badge, Card, Notice, PageHead } from "../../ui/basics.tsx";
import { Grants } from "../../ui/grants.tsx";
import { type Column, LoadedTable } from "../../ui/table.tsx";
import { type Change, ChangeNotice } from "./change-notice.tsx";
import { NewToken } from "./new-token.tsx";
import { TokenPanel } from "./token-panel.tsx";

const pauseMs = 5_000;

const columns: readonly Column<Token>[] = [
  { title: "Name", class: "strong", cell: ({ name }) => <a href={hrefOf("tokens", { name })}>{name}</a> },
  { title: "Grants", class: "wide", cell: ({ grants }) => <Grants grants={grants} /> },
  { title: "Requests/s", class: "number", cell: (token) => limit(token.requests_per_s, count) },
  { title: "Bytes/s", class: "number minor", cell: (token) => limit(token.bytes_per_s, bytes) },
  {
    title: "Expires",
    class: "number",
    cell: ({ expires, expired }) => (expired ? <Badge tone="critical">expired</Badge> : moment(expires)),
  },
  { title: "Last used", class: "number", cell: (token) => moment(token.last_used) },
];

function limit(value: number | undefined, text: (value: number) => string) {
  return value === undefined ? <span class="muted">unlimited</span> : text(value);
}

function moment(at: string | null) {
  return at === null ? <span class="muted">never</span> : <span title={at}>{time(at)}</span>;
}

/** A new secret is only in this component's state, so it is gone when the user leaves the page. */
export function TokensPage({ parameters }: Route) {
  const { api } = useDashboard();
  const tokens = usePoll("tokens", () => api.poll.listTokens(), pauseMs);
  const [changes, setChanges] = useState<readonly Change[]>([]);
  const hasSecret = changes.some(({ secret }) => secret !== undefined);
  useUnsaved(hasSecret ? "The new secret cannot be shown again. Have you copied it?" : undefined, []);
  const onChange = (change: Change): void => {
    // A later change must not replace a secret that the user has yet to copy.
    setChanges((before) => [change, ...before.filter(({ secret }) => secret !== undefined)]);
    tokens.refresh();
  };
  const close = (): void => navigate(hrefOf("tokens"));
  const onCreated = (change: Change): void => {
    onChange(change);
    close();
  };
  const { name } = parameters;
  const selected = tokens.data?.find((token) => token.name === name);
  return (
    <>
      <PageHead title="Tokens">
        <a class="button primary" href={hrefOf("tokens", { new: "true" })}>
          New token
        </a>
      </PageHead>
      {changes.map((change) => (
        <ChangeNotice
          key={change.secret ?? change.text}
          change={change}
          onDismiss={() => setChanges(changes.filter((other) => other !== change))}
        />
      ))}
      {parameters["new"] !== undefined && <NewToken onChange={onCreated} />}
      {selected !== undefined && (
        <TokenPanel key={name} token={selected} onChange={onChange} onClose={close} />
      )}
      {name !== undefined && tokens.data !== undefined && selected === undefined && (
        <Notice tone="warning">No stored token has that name.</Notice>
      )}
      <Card title="Stored tokens" note="Tokens of the token file are not listed">
        <LoadedTable
          from={tokens}
          stacks
          columns={columns}
          keyOf={(row) => row.name}
          empty="No token is stored."
        />
      </Card>
    </>
  );
}
