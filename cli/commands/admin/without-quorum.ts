import type { ApiType } from "#proto";
import { denialAdvice } from "#proto/findings";
import { plural } from "#runtime";
import { openApi } from "../../api/api.ts";
import { defaultUrls } from "../../api/caller.ts";
import { asDocument } from "../../api/documents.ts";
import { json, url } from "../../args/flags.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { table } from "../../output/table.ts";

/**
 * The fallback of `status`, `nodes` and `doctor` when placement is unavailable: combines the local views of
 * the reachable nodes.
 * @module
 */

type LocalView = ApiType<"LocalView">;

const idsShown = 20;

/** The state of a node according to all local views. */
interface NodeState {
  readonly name: string;
  readonly state: "responding" | "up" | "unreachable";
  readonly lastSeenAt: string | undefined;
  readonly http: string | undefined;
}

/**
 * Wraps a command: if placement is unavailable, prints the nodes' local views and then fails with the
 * original error.
 */
export function orWithoutQuorum(run: Run): Run {
  return async (context) => {
    try {
      return await run(context);
    } catch (error) {
      if (!(error instanceof CommandError) || error.exitCode !== exitCodes.unavailable) throw error;
      const views = await localViews(context);
      if (views.length === 0) throw error;
      const lines = context.values.get(json, false)
        ? views.map((view) => JSON.stringify(view))
        : report(views);
      context.io.out(lines.map((line) => `${line}\n`).join(""));
      throw error;
    }
  };
}

/** Fetches the local views of the nodes at `--url`, and of the nodes that those list. */
export async function localViews(context: Context): Promise<readonly LocalView[]> {
  const given = context.values.get(url, defaultUrls);
  const first = await Promise.all(given.map((base) => fetchView(context, base)));
  const { protocol } = new URL(given[0] ?? "http://localhost");
  const givenHosts = new Set(given.map((base) => new URL(base).host));
  const others = first
    .flatMap((view) => view?.nodes ?? [])
    .flatMap(({ http }) => (http === "" || givenHosts.has(http) ? [] : [`${protocol}//${http}`]))
    // A URL cannot name the zone of a link-local IPv6 address.
    .filter((address) => URL.canParse(address));
  const more = await Promise.all([...new Set(others)].map((base) => fetchView(context, base)));
  const views = [...first, ...more].filter((view) => view !== undefined);
  return views.filter(({ node }, i) => views.findIndex((one) => one.node === node) === i);
}

/** @returns undefined if the address is unreachable, or its server has no local view, like a router */
async function fetchView(context: Context, base: string): Promise<LocalView | undefined> {
  try {
    const view = asDocument(await openApi(context, [base]).json({ method: "GET", path: "/v1/local" }));
    return Array.isArray(view["groups"]) ? (view as LocalView) : undefined;
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}

/** Formats the unreachable nodes, the groups without a quorum, and advice. */
export function report(views: readonly LocalView[]): readonly string[] {
  const nodes = nodesOf(views);
  const unreachable = unreachableNodes(views);
  const withoutQuorum = groupsWithoutQuorum(views);
  const shards = withoutQuorum.filter((id) => id !== 0);
  const known = new Set(views.flatMap(({ groups }) => groups.map(({ id }) => id)));
  const withoutNats = views.filter((view) => view.nats_connected === false).map(({ node }) => node);
  const denials = views.flatMap(({ node, nats_denial: denial }) =>
    denial === undefined ? [] : [`${node}: ${denialAdvice(denial)}`],
  );
  const columns = [
    { title: "NODE", cell: ({ name }: NodeState) => name },
    { title: "STATE", cell: ({ state }: NodeState) => state },
    {
      title: "LAST HEARD",
      cell: ({ state, lastSeenAt }: NodeState) => (state === "unreachable" ? lastSeenAt : "now"),
    },
    { title: "HTTP", cell: ({ http }: NodeState) => http },
  ];
  return [
    ...table(columns, nodes).trimEnd().split("\n"),
    "",
    placementText(withoutQuorum.includes(0), known.has(0)),
    shards.length === 0
      ? "all shards on the responding nodes have a quorum"
      : `${shards.length} of ${plural(known.size - (known.has(0) ? 1 : 0), "shard")} on the responding nodes ${shards.length === 1 ? "has" : "have"} no quorum: ${idsText(shards)}`,
    ...(withoutNats.length === 0 ? [] : [natsAdvice(withoutNats)]),
    ...denials,
    // A node without NATS hears from no other, whether they run or not.
    ...(withoutQuorum.length === 0 ||
    unreachable.length === 0 ||
    withoutNats.length + denials.length >= views.length
      ? []
      : adviceFor(unreachable)),
  ];
}

export function unreachableNodes(views: readonly LocalView[]): readonly string[] {
  return nodesOf(views)
    .filter(({ state }) => state === "unreachable")
    .map(({ name }) => name);
}

function placementText(lacksQuorum: boolean, isKnown: boolean): string {
  if (lacksQuorum) return "placement has no quorum: the cluster's configuration cannot be changed";
  return isKnown
    ? "placement has a quorum according to these nodes: try again in a moment"
    : "no member of placement responds: the cluster's configuration cannot be changed from here";
}

function natsAdvice(names: readonly string[]): string {
  return `${names.join(", ")} ${names.length === 1 ? "is" : "are"} running, but not connected to NATS: check the NATS servers, and the network and credentials for them`;
}

function adviceFor(unreachable: readonly string[]): readonly string[] {
  return [
    `to fix this, restart ${unreachable.join(", ")} with the existing data, or repair the network between the nodes`,
    "only if the nodes are permanently lost, see kvorum recover --help",
  ];
}

/** Lists the unreachable nodes first. */
function nodesOf(views: readonly LocalView[]): readonly NodeState[] {
  const seen = new Map<string, NodeState>();
  for (const { name, http, up, heard_at } of views.flatMap(({ nodes }) => nodes)) {
    const before = seen.get(name);
    const lastSeenAt = [before?.lastSeenAt, heard_at ?? undefined]
      .filter((at) => at !== undefined)
      .sort()
      .at(-1);
    const isUp = up || before?.state === "up";
    seen.set(name, { name, http, state: isUp ? "up" : "unreachable", lastSeenAt });
  }
  for (const { node: name } of views)
    seen.set(name, { name, http: seen.get(name)?.http, state: "responding", lastSeenAt: undefined });
  const rankOf = ({ state }: NodeState): number => (state === "unreachable" ? 0 : 1);
  return [...seen.values()].sort((a, b) => rankOf(a) - rankOf(b) || (a.name < b.name ? -1 : 1));
}

/** The groups for which no view reports a quorum. */
function groupsWithoutQuorum(views: readonly LocalView[]): readonly number[] {
  const groups = views.flatMap((view) => view.groups);
  const served = new Set(groups.filter((group) => group.has_quorum).map(({ id }) => id));
  const ids = new Set(groups.map(({ id }) => id).filter((id) => !served.has(id)));
  return [...ids].sort((a, b) => a - b);
}

function idsText(ids: readonly number[]): string {
  const more = ids.length - idsShown;
  return `${ids.slice(0, idsShown).join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
}
