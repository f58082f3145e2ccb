/**
 * Chooses the time of a process from readings of the nodes' system clocks (R112). It does no I/O. Every time
 * is an *offset*: a wall clock minus the monotonic clock of this process, in ms.
 * @module
 */
import { invariant } from "#runtime";

/** A reading of one node's system clock. */
export interface Reading {
  readonly offsetMs: number;
  /** Half of the round trip that has measured it. */
  readonly errorMs: number;
  /** The nodes of one host share its clock, and so its vote. Absent if the node has a vote of its own. */
  readonly host?: string | undefined;
  /** The time that the node uses, if a majority has confirmed it. */
  readonly confirmedMs?: number | undefined;
}

/** The time that a process uses. */
export interface Choice {
  readonly offsetMs: number;
  /** Whether a majority of the hosts has had this time, now or earlier. */
  readonly isConfirmed: boolean;
}

export interface Vote {
  /** The system clock of this process. It is also among `readings`, unless the process is a router. */
  readonly systemMs: number;
  readonly readings: readonly Reading[];
  /** The number of votes of which a majority is needed; infinite while it is unknown. */
  readonly voters: number;
  readonly skewMsMax: number;
  /** The last time that this node has stored. A correct clock is not earlier. */
  readonly storedMs: number;
}

export function agrees(reading: Reading, offsetMs: number, skewMsMax: number): boolean {
  return Math.abs(reading.offsetMs - offsetMs) <= skewMsMax + reading.errorMs;
}

/** Counts the hosts of the readings that `counts` selects. A host whose nodes disagree has no vote. */
export function countVotes(readings: readonly Reading[], counts: (reading: Reading) => boolean): number {
  const hosts = new Map<string | Reading, boolean>();
  for (const reading of readings) {
    const host = reading.host ?? reading;
    hosts.set(host, (hosts.get(host) ?? true) && counts(reading));
  }
  return [...hosts.values()].filter(Boolean).length;
}

/** Whether at least half of the hosts have this time, so that no other can get a majority. */
export function isUnbeaten(offsetMs: number, { readings, voters, skewMsMax }: Vote): boolean {
  return 2 * countVotes(readings, (reading) => agrees(reading, offsetMs, skewMsMax)) >= voters;
}

/** After a suspend, hosts take their time from hardware clocks, which agree only this well. */
const roughMs = 5_000;

/** The earliest time that most hosts have roughly, if the current one is not such a time. */
function roughMajorityMs(current: Choice, { readings, voters }: Vote): number | undefined {
  const hasMajority = (offsetMs: number): boolean =>
    2 * countVotes(readings, (reading) => agrees(reading, offsetMs, roughMs)) > voters;
  if (hasMajority(current.offsetMs)) return undefined;
  const offsets = readings.map(({ offsetMs }) => offsetMs).filter(hasMajority);
  return offsets.length === 0 ? undefined : Math.min(...offsets);
}

/**
 * Returns the time of a majority, preferably by the own system clock. Without even a rough majority, a
 * confirmed time continues: `current` itself, or else that of a peer. If there is none, as at the start of a
 * whole cluster, the time of the most hosts is used provisionally.
 */
export function chooseTime(current: Choice, vote: Vote): Choice {
  const choice = electTime(current, vote);
  const read = vote.readings.flatMap(({ offsetMs, confirmedMs }) => [offsetMs, confirmedMs]);
  invariant(
    [current.offsetMs, vote.systemMs, ...read].includes(choice.offsetMs),
    "the chosen time is that of a clock (R112)",
  );
  invariant(choice.isConfirmed || !current.isConfirmed, "only a majority replaces a confirmed time (R112)");
  if (choice !== current && choice.isConfirmed) assertMajority(choice, current, vote);
  return choice;
}

/**
 * A newly confirmed time has the votes of most hosts. They may agree only roughly if it replaces a confirmed
 * time. A process without one may instead adopt the time that a majority has confirmed to a peer.
 */
function assertMajority({ offsetMs }: Choice, replaced: Choice, { readings, voters, skewMsMax }: Vote): void {
  const toleranceMs = replaced.isConfirmed ? Math.max(skewMsMax, roughMs) : skewMsMax;
  const votes = countVotes(readings, (reading) => agrees(reading, offsetMs, toleranceMs));
  const isAdopted =
    !replaced.isConfirmed && readings.map(({ confirmedMs }) => confirmedMs).includes(offsetMs);
  invariant(2 * votes > voters || isAdopted, "a confirmed time has a majority of the hosts (R112)");
}

function electTime(current: Choice, vote: Vote): Choice {
  const { systemMs, readings, voters, skewMsMax } = vote;
  const votesFor = (offsetMs: number): number =>
    countVotes(readings, (reading) => agrees(reading, offsetMs, skewMsMax));
  const offsets = readings.map(({ offsetMs }) => offsetMs);
  const majorityMs = [systemMs, current.offsetMs, ...offsets].find((each) => 2 * votesFor(each) > voters);
  if (majorityMs !== undefined) return { offsetMs: majorityMs, isConfirmed: true };
  if (current.isConfirmed) {
    const nearMs = roughMajorityMs(current, vote);
    return nearMs === undefined ? current : { offsetMs: nearMs, isConfirmed: true };
  }
  const peerMs = readings.find(({ confirmedMs }) => confirmedMs !== undefined)?.confirmedMs;
  if (peerMs !== undefined) return { offsetMs: peerMs, isConfirmed: true };
  if (offsets.length === 0) return current;
  const votesMax = Math.max(...offsets.map(votesFor));
  const tied = offsets.filter((offsetMs) => votesFor(offsetMs) === votesMax);
  return { offsetMs: breakTie(tied, vote), isConfirmed: false };
}

/** Prefers the earliest plausible time, because a shard's clock never returns from a later one. */
function breakTie(offsets: readonly number[], { storedMs, skewMsMax }: Vote): number {
  const plausible = offsets.filter((offsetMs) => offsetMs + skewMsMax >= storedMs);
  return plausible.length > 0 ? Math.min(...plausible) : Math.max(...offsets);
}
