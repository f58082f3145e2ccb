import { useState } from "preact/hooks";
import icon from "../icon.svg";
import { grantsOf } from "../logic/permissions.ts";
import { useDashboard } from "../state/dashboard.ts";
import { useFocus } from "../state/focus.ts";
import { Badge, Card, Notice, PageHead, Stats, submitting } from "../ui/basics.tsx";
import { Grants } from "../ui/grants.tsx";
import { Table } from "../ui/table.tsx";

export function SignIn({
  isRejected,
  onToken,
}: {
  readonly isRejected: boolean;
  readonly onToken: (token: string) => void;
}) {
  const [text, setText] = useState("");
  const input = useFocus<HTMLInputElement>();
  const token = text.trim();
  const isSendable = /^[\x21-\x7e]*$/.test(token);
  return (
    <main class="sign-in">
      <form class="card" onSubmit={submitting(() => onToken(token))}>
        <h1 class="brand">
          <img src={icon} alt="" width="24" height="24" />
          Kvorum
        </h1>
        <p class="muted">This cluster needs a token. The browser keeps it until you close this tab.</p>
        <label class="field stacked">
          <span>Token</span>
          <input
            ref={input}
            type="password"
            autocomplete="current-password"
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
          />
        </label>
        {!isSendable && <Notice tone="critical">A token has only visible ASCII characters.</Notice>}
        {isRejected && text === "" && (
          <Notice tone="critical">The server does not know that token. It may be revoked or expired.</Notice>
        )}
        <button type="submit" class="primary" disabled={token === "" || !isSendable}>
          Sign in
        </button>
      </form>
    </main>
  );
}

export function AccessPage() {
  const { access, may, signOut } = useDashboard();
  const { name, server, version, token_required: hasToken } = access;
  const abilities = [
    {
      what: "Browse and follow keys, and see queues and the hottest keys",
      needs: "read",
      isAllowed: may.readsKeys,
    },
    {
      what: "See the overview, shards, operations and leases",
      needs: "read, on all keyspaces",
      isAllowed: may.seesCluster,
    },
    { what: "Create, edit and delete keys, and retry jobs", needs: "write", isAllowed: may.writesKeys },
    { what: "Revoke leases", needs: "write, on all keyspaces", isAllowed: may.revokesLeases },
    {
      what: "Preview, apply and cancel plans",
      needs: "admin, on all keyspaces",
      isAllowed: may.changesCluster,
    },
    {
      what: "Manage tokens, and read the audit log",
      needs: "admin, on all keyspaces",
      isAllowed: may.changesCluster,
    },
  ];
  return (
    <>
      <PageHead title="Access">
        {hasToken && (
          <button type="button" onClick={signOut}>
            Sign out
          </button>
        )}
      </PageHead>
      {!hasToken && (
        <Notice tone="info">
          {server} runs without a token file, so every client that reaches it has full access. To require
          tokens, start the nodes with <code>--token-file</code>.
        </Notice>
      )}
      <Card title={hasToken ? "Your token" : "This server"} note={`checked by ${server}, Kvorum ${version}`}>
        <Stats
          items={[
            ["Name", name ?? "none"],
            ["Grants", <Grants key="grants" grants={grantsOf(access, "metrics")} />],
          ]}
        />
        <Table
          rows={abilities}
          keyOf={({ what }) => what}
          empty=""
          columns={[
            { title: "Action", class: "wide", cell: ({ what }) => what },
            { title: "Needs", class: "muted minor", cell: ({ needs }) => needs },
            {
              title: "You",
              cell: ({ isAllowed }) => (
                <Badge tone={isAllowed ? "good" : "neutral"}>{isAllowed ? "allowed" : "not allowed"}</Badge>
              ),
            },
          ]}
        />
      </Card>
    </>
  );
}
