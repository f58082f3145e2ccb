/** Turns the state of a cluster into one sentence, and into what the operator should do. @module */
import type { ClusterEvent, ClusterNode, Status, Tone, Views } from "../api/types.ts";
import { capital, count, duration, names, plural } from "./format.ts";

export interface Verdict {
  readonly tone: Tone;
  /** One or two words. */
  readonly label: string;
  readonly sentence: string;
  /** When the problem started, if that is known. */
  readonly sinceMs?: number | undefined;
  readonly details: readonly string[];
}

interface Problem {
  readonly isCritical: boolean;
  readonly what: string;
  readonly advice: string;
}

/** @param events - they date the loss of a node that the present placement leader has never heard from */
export function verdictOf(status: Status, events: readonly ClusterEvent[] = []): Verdict {
  const { shards, can_lose: canLose } = status.cluster;
  const members = status.nodes.filter(({ membership }) => membership !== "decommissioned");
  const lost = members.filter(({ liveness }) => liveness !== "up");
  const problems = [...replicaProblems(status, lost), ...nodeProblems(members)];
  const [first, ...others] = problems.sort((a, b) => Number(b.isCritical) - Number(a.isCritical));
  if (first !== undefined) {
    const margin =
      canLose.nodes === 0
        ? "You cannot lose another node."
        : `You can lose ${plural(canLose.nodes, "node")}.`;
    const times = lost.flatMap((node) => lostAtMs(node, status.atMs, events) ?? []);
    return {
      tone: first.isCritical ? "critical" : "warning",
      label: first.isCritical ? "Unavailable" : "Degraded",
      sentence: first.what,
      sinceMs: times.length === 0 ? undefined : Math.min(...times),
      details: [
        first.isCritical ? first.advice : `${margin} ${first.advice}`,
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
  const why = `${capital(canLose.reason)}. To survive a failure, run at least 3 nodes and keep 3 replicas.`;
  return {
    tone: "info",
    label: "Healthy",
    sentence: "You cannot lose any node.",
    details: [why, ...details],
  };
}

function replicaProblems(status: Status, lost: readonly ClusterNode[]): Problem[] {
  const { total, leaderless, under_replicated: short } = status.cluster.shards;
  const who = names(lost.map(({ name }) => name));
  const silent = `${who} ${lost.length === 1 ? "is" : "are"} not responding`;
  const share = (part: number): string =>
    `${count(part)} of ${plural(total, "shard")} ${part === 1 ? "has" : "have"}`;
  const cause = lost.length === 0 ? "" : `${silent}, and `;
  if (leaderless > 0) {
    const advice =
      lost.length === 0
        ? "Their keys cannot be read or written until an election ends. If this lasts, check the network between the nodes."
        : `Their keys cannot be read or written. An election takes seconds; if this lasts, restart ${who} with the existing data.`;
    return [{ isCritical: true, what: `${cause}${share(leaderless)} no leader.`, advice }];
  }
  if (lost.length > 0) {
    const what = short === 0 ? `${silent}.` : `${cause}${share(short)} too few replicas.`;
    return [{ isCritical: false, what, advice: lossAdvice(status, lost, who) }];
  }
  if (short === 0) return [];
  const advice = hasSpareNodes(status)
    ? "Replicas catch up or are rebuilt automatically. The shard map shows which."
    : "Start another node to hold the missing replicas.";
  return [{ isCritical: false, what: `${share(short)} too few replicas.`, advice }];
}

function lossAdvice(status: Status, lost: readonly ClusterNode[], who: string): string {
  const { shards, config } = status.cluster;
  const restart = `Restart ${who} with the existing data`;
  if (shards.under_replicated === 0)
    return `${restart}, or remove it with kvorum nodes rm --force once it is down.`;
  if (lost.some(({ membership }) => membership === "draining"))
    return `${restart}, and then end the drain. A drain can suspend repair.`;
  if (!hasSpareNodes(status))
    return `${restart}, or start a node on another host to rebuild the replicas on.`;
  if (lost.every(({ liveness }) => liveness === "down"))
    return `The replicas are being rebuilt. ${restart} if you can.`;
  return `${restart}. Otherwise the replicas are rebuilt elsewhere after ${duration(Number(config["down_after_ms"]))} of silence.`;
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

const conditions: readonly (readonly [
  applies: (node: ClusterNode) => boolean,
  part: string,
  state: string,
  advice: string,
])[] = [
  [({ ailment }) => ailment === "no_space", "disk", "full", "Free some space, or add a node."],
  [({ ailment }) => ailment === "low_space", "disk", "nearly full", "Free some space, or add a node."],
  [({ ailment }) => ailment === "slow_disk", "disk", "slow", "Check the hardware, and what else uses it."],
  [({ clock_off: isOff }) => isOff, "clock", "off", "Check the time synchronisation."],
];

function nodeProblems(members: readonly ClusterNode[]): Problem[] {
  return conditions.flatMap(([applies, part, state, advice]) => {
    const affected = members
      .filter((node) => node.liveness === "up" && applies(node))
      .map(({ name }) => name);
    if (affected.length === 0) return [];
    const [noun, verb] = affected.length === 1 ? [part, "is"] : [`${part}s`, "are"];
    return [{ isCritical: false, what: `The ${noun} of ${names(affected)} ${verb} ${state}.`, advice }];
  });
}

function notesOf(members: readonly ClusterNode[]): string[] {
  const notes = members
    .filter(({ membership }) => membership !== "active")
    .map(({ name, membership }) => `${name} is ${membership}.`);
  const isMixed = new Set(members.map(({ version, supports }) => `${version} ${supports}`)).size > 1;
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
export function verdictWithoutPlacement({ views }: Views): Verdict {
  const peers = views.flatMap((view) => view.peers);
  const alive = new Set([
    ...views.map(({ node }) => node),
    ...peers.filter(({ up }) => up).map(({ name }) => name),
  ]);
  const lost = [...new Set(peers.map(({ name }) => name))].filter((name) => !alive.has(name)).sort();
  const stopped = new Set(views.flatMap((view) => view.shards_without_quorum)).size;
  if (stopped === 0 && views.some((view) => view.placement_has_quorum === true)) {
    const details = [
      "Keys can be read and written. An election takes seconds; if this lasts, check the nodes' logs.",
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
      `Restart ${lost.length === 0 ? "the members of placement" : names(lost)} with the existing data, or repair the network and NATS.`,
      "Shards that only those nodes hold are unavailable too, and are not counted here.",
      "Only if those nodes are permanently lost, see kvorum recover --help.",
    ],
  };
}
