import { join } from "node:path";
import { ManagedProcess } from "../support/launcher/processes.ts";
import type { Scope } from "../support/launcher/scope.ts";

/** The cluster that a check runs against. Addresses are `host:port`. */
export interface Target {
  readonly scope: Scope;
  /** The check's own folder. */
  readonly folder: string;
  readonly consul: string;
  readonly redis: string;
  /** Reports a fact that the check has verified. */
  readonly passed: (fact: string) => void;
}

/** Finds its programs, and returns the function that runs it. @throws MissingProgram */
export type Check = () => (target: Target) => Promise<void>;

/** HashiCorp's programs and their forks would otherwise look for updates on the internet. */
export const offline = { CHECKPOINT_DISABLE: "1" } as const;

/** Starts a process that is stopped when the checks end. Its output goes to `NAME.log`. */
export function start(
  { scope, folder }: Target,
  name: string,
  command: readonly string[],
  environment: Readonly<Record<string, string>> = offline,
): ManagedProcess {
  const started = new ManagedProcess({ command, environment, logPath: join(folder, `${name}.log`) });
  scope.defer(() => started.stop());
  return started;
}

export interface ConsulEntry {
  readonly Value: string | null;
  readonly Session?: string;
  readonly LockIndex: number;
}

/** @returns undefined if the key is absent */
export async function consulEntry({ consul }: Target, key: string): Promise<ConsulEntry | undefined> {
  const response = await fetch(`http://${consul}/v1/kv/${key}`);
  if (response.status === 404) return undefined;
  const [entry] = (await response.json()) as ConsulEntry[];
  return entry;
}
