/** Gives processes a CPU quota each, through the `cpu` controller of cgroup v1. @module */
import { accessSync, constants, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Scope } from "#test/support";

const controller = "/sys/fs/cgroup/cpu";
/** A throttled process waits for the rest of a period, which must be short beside an election timeout. */
const periodUs = 20_000;

export function canSetQuotas(): boolean {
  try {
    accessSync(join(controller, "cpu.cfs_quota_us"), constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/**
 * Moves a process into a group of its own. When `scope` ends, it leaves the group, which is then removed.
 * @param cores - less than 1
 */
export function limitCpu(pid: number, cores: number, scope: Scope): void {
  const group = join(controller, `kvorum-bench-${pid}`);
  mkdirSync(group);
  scope.defer(() => {
    if (readFileSync(join(group, "cgroup.procs"), "utf8") !== "")
      writeFileSync(join(controller, "cgroup.procs"), `${pid}`);
    rmdirSync(group);
    return Promise.resolve();
  });
  writeFileSync(join(group, "cpu.cfs_period_us"), `${periodUs}`);
  writeFileSync(join(group, "cpu.cfs_quota_us"), `${Math.round(cores * periodUs)}`);
  writeFileSync(join(group, "cgroup.procs"), `${pid}`);
}
