import type { HostPort, System } from "../load/requests.ts";

/** A running three-node cluster. */
export interface RunningSystem {
  readonly system: System;
  readonly hosts: readonly HostPort[];
  /** The ids of its current processes. */
  pids(): readonly number[];
  /** @throws Error with the end of the log if one of its processes has exited */
  assertAlive(): void;
  /** The last output of its processes. */
  lastOutput(): string;
}

export function urlOf({ host, port }: HostPort): string {
  return `http://${host}:${port}`;
}
