/** The load and the checks that both kinds of upgrade share. @module */
import process from "node:process";
import { supportedClusterVersion } from "#proto";
import type { HttpClient } from "../support/client/http.ts";
import type { Cluster, Member } from "../support/launcher/cluster.ts";
import { kvorum } from "../support/launcher/command.ts";
import { until } from "../support/wait.ts";
import { Recorder } from "../support/workload/recorder.ts";
import { Workload } from "../support/workload/workload.ts";

const callsPerStep = 500;

/** Plain reads and writes, which every release supports, and whose history is checked at the end. */
export class CheckedLoad {
  /** Like a load balancer, the load sends no requests to these nodes. */
  readonly away: Set<Member> = new Set();
  readonly #cluster: Cluster;
  readonly #recorder = new Recorder();
  readonly #workload: Workload;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    const servers = (): readonly HttpClient[] =>
      cluster.members.filter((member) => !this.away.has(member)).map(({ client }) => client);
    const limits = { serverMs: 3000, clientMs: 8000 };
    this.#workload = new Workload({ servers, recorder: this.#recorder, limits });
    this.#workload.start();
  }

  async untilAdvanced(): Promise<void> {
    const startMs = performance.now();
    await until("the cluster serves the load", () => this.#workload.succeeded(startMs) > callsPerStep);
  }

  stop(): Promise<void> {
    return this.#workload.stop();
  }

  /** One line for each node and error. */
  failures(fromMs = 0): readonly string[] {
    return Object.entries(this.#workload.failures(fromMs)).map(([what, count]) => `${what} (${count} calls)`);
  }

  /** Reads every key again after `stop`, and checks the history. @returns the violations */
  async verdict(): Promise<readonly string[]> {
    await this.#recorder.readAll(this.#cluster.clients);
    const calls = this.#workload.results.length;
    say(`${calls} calls, ${calls - this.#workload.succeeded()} failed`);
    const violations = this.#recorder.verdict();
    if (violations.length === 0)
      say(`${this.#recorder.acknowledged} writes acknowledged, 0 lost, linearizable`);
    return violations;
  }
}

/** Rows that two builds have written must raise no alarm (R106). */
export async function scrubProblems({ folder, clients }: Cluster): Promise<readonly string[]> {
  const { code, out, err } = await kvorum(["scrub", "--url", clients[0]?.url ?? ""], folder);
  say(out.trim());
  return code === 0 ? [] : [`the scrub failed: ${err}`];
}

export async function untilRaised(cluster: Cluster): Promise<void> {
  const isRaised = async (): Promise<boolean> => (await versionOf(cluster)) === supportedClusterVersion;
  await until("the cluster is at this build's version", isRaised);
  say(`the cluster version is ${supportedClusterVersion}`);
}

export async function versionOf(cluster: Cluster): Promise<number> {
  for (const { client } of cluster.members) {
    const { version } = await client.json<{ version?: number }>("/v1/admin/cluster");
    if (version !== undefined) return version;
  }
  throw new Error("no node reports the cluster's version");
}

export function say(line: string): void {
  process.stdout.write(`${line}\n`);
}
