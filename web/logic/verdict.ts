/**
 * Turns the state of a cluster into one sentence, and into what the operator should do.
 * @module
 */
import { type NodeFinding, nodeFindings } from "#proto/findings";
import type { ClusterEvent, ClusterNode, Status, Tone, Views } from "../api/types.ts";
import { unhealthyOf } from "./conditions.ts";
import { capital, count, duration, names, plural } from "./format.ts";

export interface Verdict {
  readonly tone: Tone;
  /** One or two words. */
  readonly label: string;
  readonly sentence: string;
  /** When the problem started, if that is known. */
  readonly sinceMs?: number | undefined;
  /** The problem may be older than `sinceMs`. */
  readonly orEarlier?: boolean;
  readonly details: readonly string[];
}

interface Problem {
  readonly isCritical: boolean;
  readonly what: string;
  readonly advice: string;
}

/** The members that should report to placement, and do not. */
export function lostNodes({ nodes }: Status): ClusterNode[] {
  return nodes.filter(
    ({ membership, liveness, joining }) =>
      membership !== "decommissioned" && liveness !== "up" && joining !== true,
  );
}

/**
 * @param events - they date the loss of a node that the present placement leader has never heard from
 * @param withoutNats - the nodes that run, but are not connected to NATS
 */
export function verdictOf(
  status: Status,
  events: readonly ClusterEvent[] = [],
  withoutNats: readonly string[] = [],
): Verdict {
  const { shards, can_lose: canLose } = status.cluster;
  const { user, internal, outage } = status.cluster.shard_conditions;
  const members = status.nodes.filter(({ membership }) => membership !== "decommissioned");
  const lost = lostNodes(status);
  const findings = nodeFindings(members).filter(({ isTransient }) => isTransient !== true);
  const problems = [
    ...mismatchProblems(status),
    ...findings.filter(({ kind }) => kind === "damaged").map(problemOf),
    ...replicaProblems(status, lost, withoutNats),
    ...findings.filter(({ kind }) => kind !== "damaged").map(problemOf),
  ];
  const [first, ...others] = problems.sort((a, b) => Number(b.isCritical) - Number(a.isCritical));
  if (first !== undefined) {
    const margin =
      canLose.nodes === 0
        ? "You cannot lose another node."
        : `You can lose ${plural(canLose.nodes, "node")}.`;
    const times = lost.flatMap((node) => lostAtMs(node, status.atMs, events) ?? []);
    // A degradation starts with the first loss, and an outage with the last.
    const byLosses = times.length === 0 ? undefined : (first.isCritical ? Math.max : Math.min)(...times);
    return {
      tone: first.isCritical ? "critical" : "warning",
      label: first.isCritical ? "Unavailable" : "Degraded",
      sentence: first.what,
      ...(outage === undefined
        ? { sinceMs: byLosses }
        : { sinceMs: Date.parse(outage.since), orEarlier: outage.or_earlier }),
      details: [
        first.isCritical ? first.advice : `${availabilityText(status)}${margin} ${first.advice}`,
        ...others.map(({ what, advice }) => `${what} ${advice}`),
      ],
    };
  }
  if (shards.total === 0) {
    const details = ["The first shards are created once enough nodes have joined for their replicas."];
    return { tone: "info", label: "Starting", sentence: "The cluster has no shards yet.", details };
  }
  const details = notesOf(members);
  if (canLose.nodes > 0)
    return {
      tone: "good",
      label: "Healthy",
      sentence: `You can lose ${plural(canLose.nodes, "node")}.`,
      details,
    };
  // The margin of such a shard is unknown for a moment.
  const changing = user.changing + internal.changing;
  if (changing > 0 && members.length > 2) {
    const sentence = `${plural(changing, "shard")} ${changing === 1 ? "is" : "are"} changing leader or members.`;
    return { tone: "good", label: "Healthy", sentence, details };
  }
  const why = `${capital(canLose.reason)}. To survive a failure, run nodes on at least 3 hosts and keep 3 replicas.`;
  return {
    tone: "info",
    label: "Healthy",
    sentence: "You cannot lose any node.",
    details: [why, ...details],
  };
}

/**
 * Says that all keys work only if a live node reports the leader of every shard, and nothing else is known
 * to reject requests. Otherwise it is empty.
 */
function availabilityText({ cluster, nodes }: Status): string {
  const { shards, scrub, closed, standby } = cluster;
  const mayReject = ({ liveness, ailment, damage, nats_denial: denial }: ClusterNode): boolean =>
    liveness === "up" && (ailment === "no_space" || damage !== undefined || denial !== undefined);
  const isCertain =
    shards.total > 0 &&
    shards.leaderless === 0 &&
    scrub.mismatch === 0 &&
    closed !== true &&
    !nodes.some(mayReject);
  if (!isCertain) return "";
  return `All keys ${standby === true ? "can still be read" : "are still available"}: every shard has a leader. `;
}

/** What is known of nodes that do not report, as a clause. */
export function lossText(lost: readonly string[], withoutNats: readonly string[]): string {
  const clause = (some: readonly string[], state: string): string[] =>
    some.length === 0 ? [] : [`${names(some)} ${some.length === 1 ? "is" : "are"} ${state}`];
  const { silent, cutOff } = byCause(lost, withoutNats);
  return [...clause(silent, "not responding"), ...clause(cutOff, "running but not connected to NATS")].join(
    ", ",
  );
}

function remedyText(lost: readonly string[], withoutNats: readonly string[]): string {
  const { silent, cutOff } = byCause(lost, withoutNats);
  return [
    ...(silent.length === 0 ? [] : [`restart ${names(silent)} with the existing data`]),
    ...(cutOff.length === 0 ? [] : [natsRemedy(names(cutOff))]),
  ].join(" and ");
}

function natsRemedy(who: string): string {
  return `check the NATS servers of ${who}, and the network and credentials for them`;
}

function byCause(lost: readonly string[], withoutNats: readonly string[]) {
  const isCutOff = (name: string): boolean => withoutNats.includes(name);
  return { silent: lost.filter((name) => !isCutOff(name)), cutOff: lost.filter(isCutOff) };
}

function mismatchProblems({ cluster: { scrub } }: Status): Problem[] {
  if (scrub.mismatch === 0) return [];
  const what = `The replicas of ${plural(scrub.mismatch, "shard")} differ.`;
  return [{ isCritical: false, what, advice: "Nothing is repaired automatically: see kvorum scrub show." }];
}

function replicaProblems(
  status: Status,
  absent: readonly ClusterNode[],
  withoutNats: readonly string[],
): Problem[] {
  // A restart does not help a damaged node, which has its own advice.
  const lost = absent.filter(({ damage }) => damage === undefined);
  const { user, internal } = status.cluster.shard_conditions;
  const who = lost.map(({ name }) => name);
  const loss = lossText(who, withoutNats);
  const remedy = remedyText(who, withoutNats);
  const share = (part: number): string =>
    part === 0
      ? "the internal keyspace has"
      : `${count(part)} of ${plural(user.total, "shard")} ${part === 1 ? "has" : "have"}`;
  const what = (effect: string): string =>
    lost.length === 0 ? `${capital(effect)}.` : `${loss}, and ${effect}.`;
  if (user.unavailable + internal.unavailable > 0) {
    const effect =
      user.unavailable > 0 ? "Their keys cannot be read or written" : "Leases and some transactions fail";
    const advice =
      absent.length === 0
        ? `${effect} until an election ends. If this lasts, check the network between the nodes.`
        : `${effect}. ${capital(remedy || "keep the damaged data directories")}.`;
    return [{ isCritical: true, what: what(`${share(user.unavailable)} no leader`), advice }];
  }
  const isShort = unhealthyOf(user) + unhealthyOf(internal) > 0;
  const shortage = what(`${share(user.degraded)} too few replicas`);
  if (lost.length > 0) {
    const advice = isShort
      ? lossAdvice(status, lost, capital(remedy))
      : `${capital(remedy)}, or remove it with kvorum nodes rm --force once it is down.`;
    return [{ isCritical: false, what: isShort ? shortage : `${loss}.`, advice }];
  }
  if (!isShort || absent.length > 0) return [];
  // A draining or joining node is missing from the spare ones only for a while.
  const staying = status.nodes.map((node) =>
    node.membership === "draining" || node.joining === true ? { ...node, state: "up" as const } : node,
  );
  const advice = hasSpareNodes({ ...status, nodes: staying })
    ? "Replicas catch up or are rebuilt automatically. The shard map shows which."
    : "Start another node to hold the missing replicas.";
  return [{ isCritical: false, what: shortage, advice }];
}

function lossAdvice(status: Status, lost: readonly ClusterNode[], remedy: string): string {
  if (lost.some(({ membership }) => membership === "draining"))
    return `${remedy}, and then end the drain. A drain can suspend repair.`;
  if (!hasSpareNodes(status)) return `${remedy}, or start a node on another host to rebuild the replicas on.`;
  if (lost.every(({ liveness }) => liveness === "down"))
    return `The replicas are being rebuilt. ${remedy} if you can.`;
  return `${remedy}. Otherwise the replicas are rebuilt elsewhere after ${duration(Number(status.cluster.config["down_after_ms"]))} of silence.`;
}

/** A cluster with enough hosts never puts two replicas of a shard on one (R60). */
function hasSpareNodes({ cluster, nodes }: Status): boolean {
  const replicas = Number(cluster.config["replicas"]);
  const hostsOf = (some: readonly ClusterNode[]): number =>
    new Set(some.map(({ labels, name }) => labels["host"] ?? `node ${name}`)).size;
  const up = nodes.filter(({ state }) => state === "up");
  const members = nodes.filter(({ membership }) => membership !== "decommissioned");
  return (hostsOf(members) >= replicas ? hostsOf(up) : up.length) >= replicas;
}

function problemOf({ part, state, advice, nodes }: NodeFinding): Problem {
  const who = names(nodes.map(({ name }) => name));
  const subject = nodes.length === 1 ? `${part} of ${who} is` : `${part}s of ${who} are`;
  return { isCritical: false, what: `The ${subject} ${state}.`, advice: `${capital(advice)}.` };
}

function notesOf(members: readonly ClusterNode[]): string[] {
  const notes = members
    .filter(({ membership }) => membership !== "active")
    .map(({ name, membership }) => `${name} is ${membership}.`);
  const builds = members.map(({ version, commit, supports }) => `${version} ${commit} ${supports}`);
  const isMixed = new Set(builds).size > 1;
  return isMixed ? [...notes, "The nodes run different builds: finish the upgrade."] : notes;
}

function lostAtMs(node: ClusterNode, nowMs: number, events: readonly ClusterEvent[]): number | undefined {
  if (node.heartbeat_age_ms !== null) return nowMs - node.heartbeat_age_ms;
  const own = events.filter((event) => event.node === node.name);
  const sinceUp = own.slice(own.findLastIndex(({ kind }) => kind === "node_up") + 1);
  const loss = sinceUp.find(({ kind }) => kind === "node_suspect" || kind === "node_down");
  return loss === undefined ? undefined : Date.parse(loss.at);
}

/** The verdict while placement does not respond, from what the reachable nodes know. */
export function verdictWithoutPlacement({
  views,
  nats_connected: hasNats,
  without_nats: withoutNats = [],
}: Views): Verdict {
  if (hasNats === false) {
    const server = views[0]?.node ?? "this router";
    const others =
      withoutNats.length === 0
        ? "The other nodes may be working: open one of them."
        : `${lossText(withoutNats, withoutNats)} either.`;
    return {
      tone: "critical",
      label: "No NATS",
      sentence: `${views.length === 0 ? capital(server) : server} is not connected to NATS, and reaches no other node.`,
      details: [`${capital(natsRemedy(server))}. It reconnects by itself.`, others],
    };
  }
  const peers = views.flatMap((view) => view.peers);
  const alive = new Set([
    ...views.map(({ node }) => node),
    ...peers.filter(({ up }) => up).map(({ name }) => name),
  ]);
  const lost = [...new Set(peers.map(({ name }) => name))].filter((name) => !alive.has(name)).sort();
  const stopped = new Set(views.flatMap((view) => view.shards_without_quorum)).size;
  if (stopped === 0 && views.some((view) => view.placement_has_quorum === true)) {
    const details = [
      `${lost.length === 0 ? "All shards" : "The shards of the reachable nodes"} have a quorum. An election takes seconds; if this lasts, check the nodes' logs.`,
    ];
    return {
      tone: "warning",
      label: "Degraded",
      sentence: "Placement has a quorum but is not responding.",
      details,
    };
  }
  if (views.length === 0) {
    const details = ["Check that the nodes and NATS are running, and the network between them."];
    return { tone: "critical", label: "No quorum", sentence: "This router reaches no node.", details };
  }
  const heard = peers.flatMap(({ name, heard_at: at }) =>
    at !== null && lost.includes(name) ? Date.parse(at) : [],
  );
  const effect =
    stopped === 0
      ? "the cluster cannot be changed"
      : `at least ${plural(stopped, "shard")} cannot be read or written`;
  const cause = lost.length === 0 ? "Placement is" : `${names(lost)} ${lost.length === 1 ? "is" : "are"}`;
  return {
    tone: "critical",
    label: "No quorum",
    sentence: `${cause} unreachable, and ${effect}.`,
    // The quorum was lost with the last of them.
    sinceMs: heard.length === 0 ? undefined : Math.max(...heard),
    details: [
      `${capital(remedyText(lost.length === 0 ? ["the members of placement"] : lost, withoutNats))}${withoutNats.length === 0 ? ", or repair the network and NATS" : ""}.`,
      "Shards that only those nodes hold are unavailable too, and are not counted here.",
      "Only if those nodes are permanently lost, see kvorum recover --help.",
    ],
  };
}
