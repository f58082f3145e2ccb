/**
 * Finds and signals the processes of a session. Without /proc, as on macOS, only the process group of its
 * leader is known.
 * @module
 */
import { readdirSync, readFileSync } from "node:fs";

/** Bounds the search for the groups that are created while a session is being killed. */
const killRoundsMax = 100;

/** The position of the number of threads in a file `stat`, after the program's name. */
const threadsField = 17;

interface Member {
  readonly isZombie: boolean;
  readonly group: number;
}

/**
 * Whether a process of the session still runs. Zombies do not count: in a container without an init process,
 * nothing ever reaps an orphan.
 */
export function isSessionRunning(session: number): boolean {
  // One pass misses a process that forks and exits meanwhile.
  const members = [...membersOf(session), ...membersOf(session)];
  if (members.some(({ isZombie }) => !isZombie)) return true;
  return !members.some(({ group }) => group === session) && send(session, 0) !== "ESRCH";
}

/** @returns the code of an error other than that of a group that has ended */
export function signalSession(session: number, signal: NodeJS.Signals): string | undefined {
  const results = new Map<number, string | undefined>();
  for (let round = 0; round < (signal === "SIGKILL" ? killRoundsMax : 1); round++) {
    const groups = new Set([session, ...membersOf(session).map(({ group }) => group)]);
    const added = [...groups].filter((group) => !results.has(group));
    if (added.length === 0) break;
    for (const group of added) results.set(group, send(group, signal));
  }
  return [...results.values()].find((code) => code !== undefined && code !== "ESRCH");
}

/** @returns the code of an error */
function send(group: number, signal: NodeJS.Signals | 0): string | undefined {
  try {
    process.kill(-group, signal);
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
}

/** The members that /proc shows. It may hide those of other users. */
function membersOf(session: number): readonly Member[] {
  const pids = orElse(() => readdirSync("/proc"), []).filter((name) => /^\d+$/.test(name));
  return pids.flatMap((pid) => {
    const stat = orElse(() => readFileSync(`/proc/${pid}/stat`, "latin1"), "");
    // The fields follow the program's name, which may itself contain parentheses.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    const [state, , group, memberOf] = fields;
    // A process whose main thread has exited has that state too, while its other threads run.
    const isZombie = state === "Z" && Number(fields[threadsField]) <= 1;
    return Number(memberOf) === session && Number(group) > 1 ? [{ isZombie, group: Number(group) }] : [];
  });
}

function orElse<T>(read: () => T, fallback: T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}
