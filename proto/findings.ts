/**
 * The health rules for nodes, which the command and the dashboard share. The module imports only types, so
 * that both can load it alone.
 * @module
 */
import type { ApiType } from "./mod.ts";

type Node = ApiType<"Node">;

/** What a rule finds on one node. */
interface Symptom {
  /** A noun and its predicate, as in "the disk is full". */
  readonly part: string;
  readonly state: string;
  /** The consequence and the remedy, as a clause. */
  readonly advice: string;
  /** The figures or the code that the node has reported. */
  readonly evidence?: string;
  /** Placement resolves it without an operator. */
  readonly isTransient?: boolean;
}

/** A symptom, with all nodes that have it and need the same advice. */
export interface NodeFinding extends Omit<Symptom, "evidence"> {
  readonly kind: "damaged" | "nats" | "disk" | "clock" | "slow" | "saturated";
  readonly nodes: { readonly name: string; readonly evidence: string | undefined }[];
}

const disks = {
  no_space: { state: "full", remedy: "free some space, or add a node" },
  low_space: { state: "nearly full", remedy: "free some space, or add a node" },
  slow_disk: { state: "slow", remedy: "check the hardware, and what else uses it" },
} as const;

/** In the order of their urgency. */
const rules: Readonly<Record<NodeFinding["kind"], (node: Node) => Symptom | undefined>> = {
  damaged({ damage }) {
    return damage === undefined ? undefined : { part: "store", state: "damaged", advice: damage };
  },
  nats({ nats_denial: denial }) {
    if (denial === undefined) return undefined;
    return { part: "NATS login", state: "denied a subject", advice: denialAdvice(denial) };
  },
  disk({ ailment }) {
    if (ailment == null) return undefined;
    const { state, remedy } = disks[ailment];
    return { part: "disk", state, advice: `such a disk receives no replicas: ${remedy}`, evidence: ailment };
  },
  clock({ clock_off: isOff }) {
    if (!isOff) return undefined;
    const advice = "a node whose system clock disagrees with most hosts leads no shard: correct that clock";
    return { part: "clock", state: "off", advice };
  },
  slow({ slowness }) {
    if (slowness === undefined) return undefined;
    return {
      part: "response time",
      state: "much longer than that of the other nodes",
      advice: "a slow node leads no shard: check its connection to NATS, and what else runs on its machine",
      evidence: `round trips of ${slowness.round_trip_ms} ms, its peers' of ${slowness.peers_round_trip_ms} ms`,
    };
  },
  saturated({ saturation, cores, capacity_cores: capacityCores }) {
    if (saturation === undefined) return undefined;
    const limit = (capacityCores ?? 1) < 1 ? `/${percentOf(capacityCores)}` : "";
    return {
      part: "CPU",
      state: "saturated",
      advice: saturation.detail,
      evidence: `${percentOf(cores)}${limit}% of a core`,
      isTransient: saturation.cause === "balancing",
    };
  },
};

function percentOf(cores: Node["cores"]): number {
  return Math.round(100 * (cores ?? 0));
}

export function denialAdvice(denial: string): string {
  return `${denial}, without which it cannot replicate: allow its login kvorum.> and kvorum-bulk.>`;
}

/**
 * Applies the rules to the nodes that are up; the last report of another is outdated. Damage counts on any
 * node, because one that has withdrawn its store is down although it runs.
 */
export function nodeFindings(nodes: readonly Node[]): NodeFinding[] {
  const findings = new Map<string, NodeFinding>();
  for (const kind of Object.keys(rules) as NodeFinding["kind"][]) {
    for (const node of nodes) {
      const found = node.liveness === "up" || kind === "damaged" ? rules[kind](node) : undefined;
      if (found === undefined) continue;
      const { evidence, ...symptom } = found;
      const key = `${kind} ${symptom.state} ${symptom.advice}`;
      const finding = findings.get(key) ?? { kind, ...symptom, nodes: [] };
      finding.nodes.push({ name: node.name, evidence });
      findings.set(key, finding);
    }
  }
  return [...findings.values()];
}
