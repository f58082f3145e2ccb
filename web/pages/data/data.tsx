import { useMemo, useState } from "preact/hooks";
import type { Kvorum } from "#client";
import type { Scope } from "../../api/types.ts";
import { groupingOf } from "../../logic/keys.ts";
import { covers, grantsOf, grantText, listableScope } from "../../logic/permissions.ts";
import { hrefOf, type Route } from "../../logic/route.ts";
import { filtersIn, historyHref } from "../../logic/selection.ts";
import { navigate } from "../../state/browser.ts";
import { DashboardContext, useDashboard } from "../../state/dashboard.ts";
import { Empty, Notice, PageHead, Segments } from "../../ui/basics.tsx";
import { KeyspaceSelect, PrefixForm, Scoped, usePrefixField } from "../../ui/scope.tsx";
import { HistoryView } from "../history/history.tsx";
import { Versions } from "../history/versions.tsx";
import { Changes } from "./changes.tsx";
import { KeyList, type ListTarget } from "./key-list.tsx";
import { KeyPanel, NewKeyPanel } from "./key-panel.tsx";
import { useFollow } from "./use-follow.ts";

/** A token may write only some of the keys that it reads, so `writesKeys` is narrowed to those shown. */
export function DataPage({ parameters }: Route) {
  const dashboard = useDashboard();
  const { keyspace = "default", prefix = "", key } = parameters;
  const wanted = { keyspace, prefix, key };
  // A prefix that the user has chosen is never replaced by another.
  const scope = prefix === "" ? listableScope(dashboard.access, wanted) : wanted;
  const may = { ...dashboard.may, writesKeys: covers(dashboard.access, "write", scope) };
  return (
    <DashboardContext.Provider value={{ ...dashboard, may }}>
      <Data scope={scope} parameters={parameters} />
    </DashboardContext.Provider>
  );
}

function Data({ scope, parameters }: Pick<Route, "parameters"> & { readonly scope: Scope }) {
  const { api, access } = useDashboard();
  const { keyspace, prefix } = scope;
  const kv = useMemo(() => api.kv.keyspace(keyspace), [api, keyspace]);
  const view = parameters["view"] === "history" ? "history" : undefined;
  const filters = filtersIn(parameters);
  const { group } = parameters;
  const field = usePrefixField(prefix, (next) =>
    hrefOf("data", { keyspace, prefix: next, view, group, ...filters }),
  );
  const shown = { keyspace, prefix: field.text };
  const key = field.isAhead ? undefined : scope.key;
  return (
    <>
      <PageHead title="Data">
        <Segments
          label="View"
          value={view ?? "keys"}
          options={[
            ["keys", "Keys"],
            ["history", "History"],
          ]}
          onChange={(next) =>
            navigate(next === "keys" ? hrefOf("data", { ...shown, key }) : historyHref(shown))
          }
        />
        <KeyspaceSelect
          keyspace={keyspace}
          onChange={(next) => navigate(hrefOf("data", { keyspace: next, view, group }))}
        />
        <PrefixForm field={field} placeholder="Prefix, such as users/" />
        {covers(access, "write", shown) && (
          <a class="button primary" href={hrefOf("data", { ...shown, group, new: "true" })}>
            New key
          </a>
        )}
      </PageHead>
      <Scoped field={field}>
        {!covers(access, "read", { keyspace, prefix }) ? (
          <Forbidden view={view} />
        ) : view === "history" ? (
          <HistoryView scope={scope} filters={filters} />
        ) : (
          <Browser
            key={`${keyspace} ${prefix}`}
            kv={kv}
            keyspace={keyspace}
            prefix={prefix}
            parameters={parameters}
          />
        )}
      </Scoped>
    </>
  );
}

function Forbidden({ view }: { readonly view: string | undefined }) {
  const links = grantsOf(useDashboard().access, "read").map((grant) => (
    <a key={grantText(grant)} href={hrefOf("data", { keyspace: grant.keyspace, prefix: grant.prefix, view })}>
      {grantText(grant)}
    </a>
  ));
  return (
    <Notice tone="warning" action={links}>
      <strong>Your token may not read all keys with this prefix.</strong> Choose one of its grants.
    </Notice>
  );
}

interface BrowserProps extends Pick<Route, "parameters"> {
  readonly kv: Kvorum;
  readonly keyspace: string;
  readonly prefix: string;
}

function Browser({ kv, keyspace, prefix, parameters }: BrowserProps) {
  const { may } = useDashboard();
  const follow = useFollow(kv, prefix);
  const [reloads, setReloads] = useState(0);
  const reload = (): void => setReloads(reloads + 1);
  const version = reloads + follow.batches;
  const { key, group } = parameters;
  const linkTo = (to: ListTarget): string => hrefOf("data", { keyspace, prefix, group, ...to });
  const onWritten = (shown: string | undefined): void => {
    reload();
    navigate(linkTo(shown === undefined ? {} : { key: shown }));
  };
  return (
    <div class="browser">
      <KeyList
        key={group}
        kv={kv}
        prefix={prefix}
        grouping={groupingOf(group)}
        selected={key}
        linkTo={linkTo}
        version={version}
        reload={reload}
        follow={follow}
      />
      <div class="stack">
        {may.writesKeys && parameters["new"] !== undefined ? (
          <NewKeyPanel kv={kv} prefix={prefix} onWritten={onWritten} />
        ) : key === undefined ? (
          <div class="card minor">
            <Empty>Select a key to see its value and its versions. History also lists deleted keys.</Empty>
          </div>
        ) : (
          <KeyPanel
            key={`value ${key}`}
            kv={kv}
            keyspace={keyspace}
            name={key}
            version={version}
            onWritten={onWritten}
          />
        )}
        {(follow.isOn || follow.stopped !== undefined) && <Changes follow={follow} linkTo={linkTo} />}
        {key !== undefined && (
          <Versions key={`versions ${key}`} scope={{ keyspace, prefix, key }} version={version} />
        )}
      </div>
    </div>
  );
}
