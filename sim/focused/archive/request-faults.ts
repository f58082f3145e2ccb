import type { FocusedRun } from "../run.ts";
import type { ClientProcess } from "./client-process.ts";

/** Every request is on its way for at least this long. */
export const latencyMsMin = 4;
const latencyMsMax = 12;
const delayMsMax = 1_500;
/** A request whose outcome is unknown has been served after this long. */
export const lateMsMax: number = delayMsMax + 100;
const kinds = ["is lost", "loses its response", "is slow", "is served after its timeout"] as const;

export interface RequestFaults {
  /** Names the server in the counts of faults. */
  readonly target: string;
  /** The probability of each kind of fault. */
  probability: number;
}

/**
 * Carries one request of a process to a store or a cluster, and its response back.
 * @param serve - runs at most once, also if the process has died, and possibly after this call has failed
 * @returns undefined if no response has arrived
 */
export async function sendWithFaults<T>(
  run: FocusedRun,
  client: ClientProcess,
  { target, probability }: RequestFaults,
  what: string,
  serve: () => Promise<T | undefined>,
): Promise<T | undefined> {
  const { random } = client;
  const fault = kinds.find(() => random.chance(probability));
  run.operations += 1;
  run.world.trace.mark(run.nowMs, `${client.name} ${what}`);
  if (fault !== undefined) {
    run.note(`FAULT ${client.name}: ${what} ${fault}`);
    run.cluster.faults.count(`a request to the ${target} ${fault}`);
  }
  const latencyMs = latencyMsMin + random.below(latencyMsMax - latencyMsMin);
  const isDelayed = fault === "is slow" || fault === "is served after its timeout";
  const arrival = run.sleep(latencyMs + (isDelayed ? random.below(delayMsMax) : 0));
  const served = arrival.then(() => (fault === "is lost" ? undefined : serve()));
  served.catch((error: unknown) => run.fail(error));
  const response = await (fault === "is served after its timeout" ? run.sleep(latencyMs) : served);
  await client.wait(0);
  return response === undefined || fault === "loses its response" ? undefined : response;
}
