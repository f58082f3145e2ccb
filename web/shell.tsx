/**
 * The frame around every page: navigation, the cluster's condition, and the state of the connection.
 * @module
 */
import type { ComponentType } from "preact";
import { useContext, useEffect, useRef } from "preact/hooks";
import type { ClusterNode } from "./api/types.ts";
import icon from "./icon.svg";
import { errorText, time } from "./logic/format.ts";
import { grantsText, type Permissions } from "./logic/permissions.ts";
import { hrefOf, type Route } from "./logic/route.ts";
import { AccessPage } from "./pages/access.tsx";
import { AuditPage } from "./pages/audit.tsx";
import { DataPage } from "./pages/data/data.tsx";
import { LeasesPage } from "./pages/data/leases.tsx";
import { NodePage } from "./pages/node.tsx";
import { OverviewPage } from "./pages/overview/overview.tsx";
import { PlansPage } from "./pages/plans/plans.tsx";
import { QueuesPage } from "./pages/queues/queues.tsx";
import { SettingsPage } from "./pages/settings.tsx";
import { ShardsPage } from "./pages/shards/shards.tsx";
import { SlowRequestsPage } from "./pages/slow-requests.tsx";
import { TokensPage } from "./pages/tokens/tokens.tsx";
import { TopPage } from "./pages/top.tsx";
import { ThemeContext, useRoute } from "./state/browser.ts";
import { useDashboard } from "./state/dashboard.ts";
import { useKeptFocus } from "./state/focus.ts";
import { Badge, Notice } from "./ui/basics.tsx";
import { GrantLinks } from "./ui/grants.tsx";

interface Page {
  readonly name: string;
  readonly title: string;
  readonly View: ComponentType<Route>;
  /** The permission without which it is not offered. Default: `seesCluster`. */
  readonly needs?: keyof typeof neededGrants;
}

const neededGrants = {
  nothing: "no role",
  readsKeys: "the role read",
  seesCluster: "the role read on all keyspaces",
  changesCluster: "the role admin on all keyspaces",
} satisfies Partial<Record<keyof Permissions | "nothing", string>>;

const accessPage: Page = { name: "access", title: "Access", View: AccessPage, needs: "nothing" };
const pages: readonly Page[] = [
  { name: "", title: "Overview", View: OverviewPage },
  { name: "nodes", title: "Nodes", View: NodePage },
  { name: "shards", title: "Shards", View: ShardsPage },
  { name: "slow", title: "Slow requests", View: SlowRequestsPage },
  { name: "plans", title: "Plans", View: PlansPage },
  { name: "data", title: "Data", View: DataPage, needs: "readsKeys" },
  { name: "queues", title: "Queues", View: QueuesPage, needs: "readsKeys" },
  { name: "leases", title: "Leases", View: LeasesPage },
  { name: "top", title: "Top", View: TopPage, needs: "readsKeys" },
  { name: "tokens", title: "Tokens", View: TokensPage, needs: "changesCluster" },
  { name: "audit", title: "Audit", View: AuditPage, needs: "changesCluster" },
  { name: "settings", title: "Settings", View: SettingsPage },
  accessPage,
];

export function Shell({
  connectionError,
  isRevoked,
  toggleTheme,
}: {
  readonly connectionError: unknown;
  /** Whether the server no longer accepts the token. */
  readonly isRevoked: boolean;
  readonly toggleTheme: () => void;
}) {
  const { access, may, cluster, signOut } = useDashboard();
  const route = useRoute();
  const theme = useContext(ThemeContext);
  const main = useRef<HTMLElement>(null);
  useKeptFocus(main);
  const offered = pages.filter(({ needs = "seesCluster" }) => needs === "nothing" || may[needs]);
  // The bare address opens the first page that the token may see.
  const isBare = route.page === "" && location.hash === "";
  const wanted = isBare ? undefined : pages.find(({ name }) => name === route.page);
  const page = wanted ?? offered[0] ?? accessPage;
  const isOffline = connectionError !== undefined;
  const { tone, label } = isOffline
    ? ({ tone: "neutral", label: "Offline" } as const)
    : (cluster.data?.verdict ?? {});
  const name = cluster.data?.status?.cluster.cluster;
  useEffect(() => {
    document.title = [tone !== "good" && label, page.title, name, "Kvorum"].filter(Boolean).join(" · ");
  });
  useEffect(() => scrollTo(0, 0), [page, route.parameters["id"]]);
  return (
    <>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <header class="top">
        <span class="brand">
          <img src={icon} alt="" width="20" height="20" />
          Kvorum
        </span>
        <nav aria-label="Pages">
          {offered.map((one) => (
            <a key={one.name} href={hrefOf(one.name)} aria-current={one === page ? "page" : undefined}>
              {one.title}
            </a>
          ))}
        </nav>
        <div class="controls">
          <span class="note minor">
            {name != null && `${name} · `}via {access.server}
          </span>
          {tone !== undefined && <Badge tone={tone}>{label}</Badge>}
          {may.readsKeys && !may.writesKeys && <Badge tone="neutral">Read-only</Badge>}
          <a class="minor" href="docs">
            API
          </a>
          <button
            type="button"
            class="quiet"
            onClick={toggleTheme}
            aria-label={`Use the ${theme === "dark" ? "light" : "dark"} theme`}
          >
            <i class="contrast" />
          </button>
        </div>
      </header>
      <main ref={main} tabIndex={-1} class={isOffline ? "offline" : undefined}>
        {isRevoked && (
          <Notice
            tone="critical"
            action={
              <button type="button" onClick={signOut}>
                Sign in again
              </button>
            }
          >
            <strong>Your token is no longer valid.</strong> Copy what you need from this page before you sign
            in again.
          </Notice>
        )}
        {isOffline && <Offline error={connectionError} />}
        {!isOffline && cluster.data?.views !== undefined && page.name !== "" && (
          <Notice tone={cluster.data.verdict.tone} action={<a href={hrefOf("")}>See what the nodes know</a>}>
            <strong>{label}.</strong> {cluster.data.verdict.sentence} This page may be out of date.
          </Notice>
        )}
        {cluster.data?.status?.cluster.closed === true && (
          <Notice tone="warning">
            <strong>This cluster is closed.</strong> It rejects all reads and writes until{" "}
            <code>kvorum rebuild</code> has finished, or <code>kvorum open</code> has run.
          </Notice>
        )}
        {cluster.data?.status?.cluster.standby === true && (
          <Notice tone="info">
            <strong>This cluster is a standby.</strong> It serves reads, and rejects writes and undos until it
            is promoted. <code>kvorum standby</code> shows its state and its lag.
          </Notice>
        )}
        <UndoNotice />
        <div class="page">
          {offered.includes(page) ? <page.View {...route} /> : <Forbidden page={page} />}
        </div>
      </main>
    </>
  );
}

function Forbidden({ page: { title, needs = "seesCluster" } }: { readonly page: Page }) {
  const { access } = useDashboard();
  return (
    <Notice tone="warning" action={<GrantLinks />}>
      <strong>Your token may not open the page {title}.</strong> That needs {neededGrants[needs]}, and it has
      only: {grantsText(access)}
    </Notice>
  );
}

/** Leads to the latest undo from every other view, until the user has seen it end. */
function UndoNotice() {
  const { job } = useDashboard().undo;
  const seen = useRef<unknown>(undefined);
  if (job === undefined) return null;
  const isShown = new URL(job.href, location.href).hash === location.hash;
  if (isShown && job.state === "done") seen.current = job;
  if (isShown || seen.current === job) return null;
  const isIncomplete = job.state === "stopped" || job.state === "failed";
  return (
    <Notice tone={isIncomplete ? "warning" : "info"} action={<a href={job.href}>Show it</a>}>
      An undo is {isIncomplete ? "incomplete" : job.state}.
    </Notice>
  );
}

function Offline({ error }: { readonly error: unknown }) {
  const { access, cluster } = useDashboard();
  const { status, views, atMs } = cluster.data ?? {};
  const isUp = ({ name, state }: ClusterNode): boolean =>
    state === "up" && views?.missing.includes(name) !== true;
  // A wildcard address is of no use to a browser.
  const others = (status?.nodes ?? []).filter(
    (node) => node.name !== access.server && isUp(node) && !/^(0\.0\.0\.0|\[::\]):/.test(node.http),
  );
  const links = others.slice(0, 4).map(({ name, http }) => (
    <a key={name} href={`${location.protocol}//${http}/${location.hash}`}>
      Open {name}
    </a>
  ));
  return (
    <Notice tone="critical" action={links}>
      <strong>Connection to {access.server} lost</strong> ({errorText(error)}). Retrying.
      {atMs !== undefined && ` This page shows the state at ${time(atMs)}.`}
    </Notice>
  );
}
