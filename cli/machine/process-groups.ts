import { readdirSync, readFileSync } from "node:fs";

/**
 * Whether a process of the group still runs. Zombies do not count: in a container without an init process,
 * nothing ever reaps an orphan.
 */
export function isGroupRunning(group: number): boolean {
  try {
    process.kill(-group, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ESRCH") return false;
  }
  const states = statesOf(group);
  return states.length === 0 || states.some((state) => state !== "Z");
}

/** The states of the members that /proc shows. It may hide those of other users, or not exist. */
function statesOf(group: number): readonly string[] {
  const pids = orElse(() => readdirSync("/proc"), []).filter((name) => /^\d+$/.test(name));
  return pids.flatMap((pid) => {
    const stat = orElse(() => readFileSync(`/proc/${pid}/stat`, "latin1"), "");
    // The fields follow the program's name, which may itself contain parentheses.
    const [state = "", , memberOf] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return Number(memberOf) === group ? [state] : [];
  });
}

function orElse<T>(read: () => T, fallback: T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}
