import type { SlowRequest, SlowRequests } from "../api/types.ts";
import { duration, names, plural, time, words } from "../logic/format.ts";
import { visible } from "../logic/keys.ts";
import { hrefOf, type Route } from "../logic/route.ts";
import { longestPhase, phases, phasesOf } from "../logic/slow-requests.ts";
import { navigate } from "../state/browser.ts";
import { useDashboard } from "../state/dashboard.ts";
import { usePoll } from "../state/use-poll.ts";
import { Badge, Card, Legend, Loaded, Notice, PageHead, Select, ShardLink } from "../ui/basics.tsx";
import { type Column, Table } from "../ui/table.tsx";

const pauseMs = 5_000;

const columns: readonly Column<SlowRequest>[] = [
  { title: "Time", class: "muted", cell: (request) => time(request.at_ms) },
  { title: "Server", cell: ({ server }) => server },
  { title: "Token", class: "clipped", cell: ({ by = "–" }) => visible(by) },
  { title: "Request", cell: (request) => <Name request={request} /> },
  {
    title: "Result",
    cell: ({ status, code, outcome }) => (
      <Badge tone={code === undefined || (status ?? 500) < 500 ? "neutral" : "critical"}>
        {[status, code ?? (status === undefined && "ok"), outcome === "unknown" && "(may be applied)"]
          .filter(Boolean)
          .join(" ")}
      </Badge>
    ),
  },
  {
    title: "Shard",
    class: "minor",
    cell: ({ shard, keyspace, sent_to: node }) =>
      shard !== undefined && (
        <>
          <ShardLink id={shard} /> <span class="muted">of {keyspace}</span>
          {node !== undefined && <span class="muted"> on {node}</span>}
        </>
      ),
  },
  { title: "Took", class: "number strong", cell: (request) => duration(request.total_ms) },
  { title: "Where the time went", class: "wide", cell: (request) => <Phases request={request} /> },
];

export function SlowRequestsPage({ parameters: { server = "", by = "" } }: Route) {
  const { api } = useDashboard();
  const slow = usePoll("slow", () => api.slowRequests(), pauseMs);
  const filter = (label: string, field: "server" | "by", value: string) => {
    const seen = new Set([value, ...(slow.data?.items ?? []).map((request) => request[field] ?? "")]);
    const options = [...new Set(["", ...seen])].sort().map((one) => [one, visible(one) || "any"] as const);
    const choose = (next: string): void => navigate(hrefOf("slow", { server, by, [field]: next }));
    return <Select label={label} value={value} options={options} onChange={choose} />;
  };
  const list = ({ items, missing, threshold_ms: thresholdMs }: SlowRequests) => {
    const rows = items.filter((one) => one.server === (server || one.server) && one.by === (by || one.by));
    const shown = phases.filter(([name]) => rows.some((one) => one.phases_ms?.[name] !== undefined));
    return (
      <>
        {missing.length > 0 && <Notice tone="warning">The requests of {names(missing)} are missing.</Notice>}
        <Card
          title="Latest slow requests"
          note={`from ${duration(thresholdMs)} on; at most ten per second from each server`}
          controls={<Legend items={shown.map(([name, colour]) => [colour, words(name)])} />}
        >
          <Table
            key={`${server} ${by}`}
            stacks
            columns={columns}
            rows={rows}
            keyOf={(request) => rows.indexOf(request)}
            pageRows={20}
            empty={items.length === 0 ? "No request was slow." : "No slow request matches."}
          />
        </Card>
      </>
    );
  };
  return (
    <>
      <PageHead title="Slow requests">
        {filter("Server", "server", server)}
        {filter("Token", "by", by)}
      </PageHead>
      <Loaded from={slow}>{list}</Loaded>
    </>
  );
}

function Name({ request }: { readonly request: SlowRequest }) {
  const { method, resource, command, request_id: id, traceparent } = request;
  return (
    <>
      {[method, resource, command].filter(Boolean).join(" ")}{" "}
      <span class="mono muted minor" title={traceparent}>
        {id}
      </span>
    </>
  );
}

function Phases({ request }: { readonly request: SlowRequest }) {
  const longest = longestPhase(request);
  if (longest === undefined) return <span class="muted">no call to a shard</span>;
  const { attempts = 1, retry_reason: reason } = request;
  const all = phasesOf(request);
  return (
    <span title={all.map(({ name, ms, cause }) => `${words(name)}, ${duration(ms)}: ${cause}`).join("\n")}>
      <span class="phases" aria-hidden="true">
        {all.map(({ name, colour, ms }) => (
          <i key={name} style={{ flexGrow: String(ms), background: `var(--${colour})` }} />
        ))}
      </span>
      {words(longest.name)} {duration(longest.ms)}
      {reason !== undefined && (
        <span class="muted">
          {" "}
          · {plural(attempts, "attempt")}: {visible(reason)}
        </span>
      )}
    </span>
  );
}
