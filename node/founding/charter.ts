/**
 * Decides from one round of responses whether a cluster can be founded, and by which nodes. It does no
 * I/O.
 * @module
 */
import type { Candidate, Charter, ClusterId, Founder, FoundingTerms } from "#proto";
import { plural } from "#runtime";
import { firstClusterId } from "#transport";

/** A candidate's response to a poll. */
export interface Response {
  readonly candidate: Candidate;
  /** The cluster ID of the charter that it has pledged to or is proposing. */
  readonly boundTo?: ClusterId;
}

export function clusterIdOf(charter: Charter): ClusterId {
  return firstClusterId(charter.secret);
}

export function describeTerms(terms: FoundingTerms): string {
  const { expect, shards, replicas, partition, version, supports, historyMs, isClosed } = terms;
  const layout = terms.prefersRange === true ? "" : ` --shards ${shards} --partition ${partition}`;
  const flags = `--bootstrap-expect ${expect} --replicas ${replicas}${layout}`;
  const history = ` --history ${historyMs === undefined ? "off" : `${historyMs}ms`}`;
  const inherited = terms.prefersHistory === true ? "" : " --no-prefer-history";
  const closed = isClosed === true ? " --start-closed" : "";
  return `${flags}${history}${inherited}${closed} (build ${version}, cluster version ${supports})`;
}

/** What a candidate waits for. */
export interface Waiting {
  readonly why: string;
  /** Set if only the number of candidates prevents a proposal. */
  readonly missingFounders?: number;
}

/**
 * Chooses the founders, if `self` is to propose them. The candidate with the lowest name proposes, which only
 * avoids conflicts: safety rests on the pledges.
 * @returns the founders, starting with `self`, or what the node waits for
 */
export function chooseFounders(
  self: Candidate,
  responses: readonly Response[],
): readonly Founder[] | Waiting {
  const all = [self, ...responses.map(({ candidate }) => candidate)].sort(byName);
  const conflict = conflictAmong(self, all);
  if (conflict !== undefined) return { why: conflict };
  const { expect } = self.terms;
  if (all.length < expect) {
    const ready = `${all.length} of ${plural(expect, "node")} ${all.length === 1 ? "is" : "are"} ready`;
    const why = `${ready} to found the cluster (${namesOf(all)}), and no existing cluster responds`;
    return { why, missingFounders: expect - all.length };
  }
  const bound = responses.filter(({ boundTo }) => boundTo !== undefined).map(({ candidate }) => candidate);
  if (bound.length > 0) return { why: `a founding is in progress on ${namesOf(bound.sort(byName))}` };
  const [first = self] = all;
  return first === self
    ? withIds(all.slice(0, expect), all)
    : { why: `${first.name} is to propose the cluster` };
}

function conflictAmong(self: Candidate, all: readonly Candidate[]): string | undefined {
  const own = describeTerms(self.terms);
  for (const [at, { name, id, terms }] of all.entries()) {
    if (describeTerms(terms) !== own)
      return `${name} has ${describeTerms(terms)}, but this node has ${own}: start all nodes alike`;
    const earlier = all.slice(0, at);
    if (earlier.some((other) => other.name === name))
      return `two nodes have the name ${name}: give each node its own --name`;
    if (id !== undefined && earlier.some((other) => other.id === id))
      return `two nodes have the id ${id}: give each node its own --node-id`;
  }
  const { expect } = self.terms;
  if (all.length < 2 * expect) return undefined;
  return `${all.length} nodes have empty data directories, which is enough for two clusters of ${expect}: start them with --bootstrap-expect ${all.length}`;
}

/** A founder without an ID gets the lowest one that no candidate is restricted to. */
function withIds(chosen: readonly Candidate[], all: readonly Candidate[]): Founder[] {
  const taken = new Set(all.map(({ id }) => id));
  let last = 0;
  const nextFree = (): number => {
    do last += 1;
    while (taken.has(last));
    return last;
  };
  return chosen.map(({ name, nonce, http, labels, id }) => ({
    name,
    nonce,
    http,
    labels,
    id: id ?? nextFree(),
  }));
}

/** Compares code units, because the order must not depend on the locale. */
function byName(a: Candidate, b: Candidate): number {
  return Number(a.name > b.name) - Number(a.name < b.name);
}

export function namesOf(nodes: readonly { readonly name: string }[]): string {
  return nodes.map(({ name }) => name).join(", ");
}
