import { useMemo, useState } from "preact/hooks";
import type { Kvorum } from "#client";
import type { Scope } from "../../api/types.ts";
import { groupingOf, visible } from "../../logic/keys.ts";
import { covers, grantsText, listableScope } from "../../logic/permissions.ts";
import { hrefOf, type Route } from "../../logic/route.ts";
import { filtersIn, historyHref } from "../../logic/selection.ts";
import { navigate } from "../../state/browser.ts";
import { DashboardContext, useDashboard } from "../../state/dashboard.ts";
import { Empty, Notice, PageHead, Segments } from "../../ui/basics.tsx";
import { GrantLinks } from "../../ui/grants.tsx";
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
  const granted = listableScope(dashboard.access, wanted);
  // A keyspace or a prefix that the user has chosen is never replaced by another.
  const isChosen = prefix !== "" || (parameters["keyspace"] ?? granted.keyspace) !== granted.keyspace;
  const scope = isChosen ? wanted : granted;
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
  const isReadable = covers(access, "read", { keyspace, prefix }) && covers(access, "read", scope);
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
      {isReadable && access.grants.some((grant) => grant.keyspace !== undefined) && (
        <nav class="controls" aria-label="Grants">
          <span class="note">Your token has:</span>
          <GrantLinks view={view} />
        </nav>
      )}
      <Scoped field={field}>
        {!isReadable ? (
          <Forbidden scope={scope} view={view} />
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

function Forbidden({ scope, view }: { readonly scope: Scope; readonly view: string | undefined }) {
  const { keyspace, prefix, key } = scope;
  const { access } = useDashboard();
  const isKeyForbidden = key !== undefined && !covers(access, "read", scope);
  const keys = isKeyForbidden
    ? `the key ${visible(key)}`
    : `all keys${prefix === "" ? "" : ` with the prefix ${visible(prefix)}`}`;
  return (
    <Notice tone="warning" action={<GrantLinks view={view} />}>
      <strong>
        Your token may not read {keys} in {visible(keyspace)}.
      </strong>{" "}
      Choose one of its grants.
    </Notice>
  );
}

interface BrowserProps extends Pick<Route, "parameters"> {
  readonly kv: Kvorum;
  readonly keyspace: string;
  readonly prefix: string;
}

function Browser({ kv, keyspace, prefix, parameters }: BrowserProps) {
  const { access, may } = useDashboard();
  const follow = useFollow(kv, prefix);
  const [reloads, setReloads] = useState(0);
  const reload = (): void => setReloads(reloads + 1);
  const version = reloads + follow.batches;
  const { key, group } = parameters;
  const isNew = parameters["new"] !== undefined;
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
        {isNew && may.writesKeys ? (
          <NewKeyPanel kv={kv} prefix={prefix} onWritten={onWritten} />
        ) : isNew ? (
          <Notice tone="warning">
            <strong>Your token may not create keys with this prefix.</strong> It has only:{" "}
            {grantsText(access)}
          </Notice>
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
