/** The faults of a soak, and their schedule. @module */
import { setTimeout as delay } from "node:timers/promises";
import { flipBit } from "#storage/testing/flip-bit";
import { until } from "../../support/wait.ts";
import { say } from "../drill.ts";
import type { Run } from "../run.ts";
import type { SoakCluster } from "./cluster.ts";
import { hosts } from "./deployment.ts";
import { judgedMinutesMin } from "./levels.ts";
import { firstPair, loseQuorum } from "./lost-quorum.ts";
import { type Recording, steadyHost } from "./recording.ts";

const outageMs = 15_000;
/** A flipped bit does no harm if its block is cached, or holds no live row, so a table gets several. */
const flipsPerTable = 8;
const scrubsMax = 3;
/** Twice the retention of key history and of the archive, in a run of an hour. */
const clockStepMs = 10 * 60_000;

interface Fault {
  readonly kind: string;
  /** The start of the fault within its round. The faults that copy a node's data get more time. */
  readonly offset: number;
  /** Chooses the hosts of the fault, if it can. Earlier targets are preferred. */
  readonly pick: (cluster: SoakCluster, targets: readonly number[]) => Promise<readonly number[] | undefined>;
  readonly inject: (cluster: SoakCluster, hosts: readonly number[]) => Promise<void>;
}

const faults: readonly Fault[] = [
  { kind: "kill", offset: 0.05, ...onOneNode(kill) },
  { kind: "quorum", offset: 0.12, pick: firstPair, inject: loseQuorum },
  { kind: "clock", offset: 0.2, ...onOneNode(stepClock) },
  { kind: "replace", offset: 0.3, ...onOneNode(replace) },
  { kind: "damage", offset: 0.62, ...onOneNode(damage) },
];
export const faultKinds: readonly string[] = faults.map(({ kind }) => kind);

/** Each third of a run that is judged has one fault of each kind, so that the thirds are comparable. */
export async function injectFaults(run: Run, cluster: SoakCluster, recording: Recording): Promise<void> {
  const rounds = recording.options.minutes < judgedMinutesMin ? 1 : 3;
  const schedule = Array.from({ length: rounds }, (_, round) =>
    faults.map((fault) => ({ ...fault, round })),
  ).flat();
  let targets = hosts.filter((host) => host !== steadyHost);
  for (const { kind, pick, inject, offset, round } of schedule) {
    await run.waitUntil(((round + offset) * run.durationMs) / rounds);
    if (run.violations.length > 0) return;
    if (!run.goesOn) throw new Error(`the earlier faults left no time for the ${kind} of round ${round + 1}`);
    await cluster.untilHealthy();
    const picked = await until(`the fault "${kind}" has a target`, () => pick(cluster, targets));
    targets = [...targets.filter((host) => !picked.includes(host)), ...picked];
    const names = picked.map((host) => cluster.nodeOf(host).name).join(" and ");
    const startMs = run.elapsedMs;
    say(`${kind} ${names}`);
    try {
      await inject(cluster, picked);
      await cluster.untilHealthy();
    } finally {
      recording.addFault({ kind, hosts: picked, startMs, endMs: run.elapsedMs });
    }
    run.count(kind);
    say(`${kind} ${names}: healthy after ${Math.round((run.elapsedMs - startMs) / 1_000)} s`);
  }
}

function onOneNode(
  inject: (cluster: SoakCluster, host: number) => Promise<void>,
): Pick<Fault, "pick" | "inject"> {
  return {
    pick: firstWithData,
    async inject(cluster, picked) {
      for (const host of picked) await inject(cluster, host);
    },
  };
}

async function firstWithData(
  cluster: SoakCluster,
  targets: readonly number[],
): Promise<number[] | undefined> {
  const nodes = await cluster.operator.admin.listNodes();
  const mostBytes = Math.max(...nodes.map(({ bytes }) => bytes ?? 0));
  const names = nodes.filter(({ bytes }) => (bytes ?? 0) > mostBytes / 3).map(({ name }) => name);
  const first = targets.find((host) => names.includes(cluster.nodeOf(host).name));
  return first === undefined ? undefined : [first];
}

async function kill(cluster: SoakCluster, host: number): Promise<void> {
  const member = cluster.nodeOf(host);
  await member.kill();
  await delay(outageMs);
  member.start();
}

/** Steps a host's clock ahead, behind, and back to the right time. Placement must report each (R112). */
async function stepClock(cluster: SoakCluster, host: number): Promise<void> {
  const { name } = cluster.nodeOf(host);
  for (const offsetMs of [clockStepMs, 0, -clockStepMs, 0]) {
    cluster.setClockOffset(host, offsetMs);
    const isOff = offsetMs !== 0;
    await until(`the clock of ${name} is reported as ${isOff ? "wrong" : "right"}`, async () => {
      const nodes = await cluster.operator.admin.listNodes();
      return nodes.some((node) => node.name === name && node.clock_off === isOff);
    });
    if (isOff) await delay(outageMs);
  }
}

/** Follows the manual's steps for a host that has lost its disk. */
async function replace(cluster: SoakCluster, host: number): Promise<void> {
  const { admin } = cluster.operator;
  const { name } = cluster.nodeOf(host);
  const settings = await admin.getSettings();
  await cluster.replaceNode(host);
  await admin.changeSettings({ down_after_ms: outageMs });
  await cluster.until(`${name} is down, and is removed`, async () => {
    await admin.removeNode(name, { force: true });
    return true;
  });
  await admin.changeSettings(settings);
}

/** Resolves after the node has found the damage and has replaced its store (R104, R105). */
async function damage(cluster: SoakCluster, host: number): Promise<void> {
  const { admin } = cluster.operator;
  const member = cluster.nodeOf(host);
  const resets = "kvorum_storage_resets_total";
  const before = await until(`${member.name} has metrics`, () => cluster.metricsOf(member));
  const isScrubbing = async (): Promise<boolean> => (await admin.getScrub()).run?.state === "running";
  for (let scrubs = 0; scrubs < scrubsMax; scrubs++) {
    for (let flip = 1; flip <= flipsPerTable; flip++) {
      const offsetOf = (bytes: number): number => Math.floor((bytes * flip) / (flipsPerTable + 1)) + scrubs;
      // A compaction may delete the table between its listing and the flip.
      await until("a bit is flipped", () => flipBit(cluster.deployment.dataOf(host), ".sst", offsetOf));
    }
    await admin.startScrub();
    let isReset = false;
    await cluster.until(`${member.name} replaces its store, or the scrub ends`, async () => {
      const hasEnded = !(await isScrubbing());
      const metrics = await cluster.metricsOf(member);
      isReset = (metrics[resets] ?? 0) > (before[resets] ?? 0);
      return isReset || (hasEnded && metrics["kvorum_node_ready"] === 1);
    });
    await until("the scrub is cancelled", async () => !(await isScrubbing()) || admin.cancelScrub());
    if (isReset) return;
    say(`a scrub has missed the flipped bits of ${member.name}`);
  }
  throw new Error(`${scrubsMax} scrubs have missed the flipped bits of ${member.name}`);
}
