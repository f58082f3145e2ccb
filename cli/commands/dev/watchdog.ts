import { spawn } from "node:child_process";

/** Terminates nats-server if the supervisor is killed. */
export interface Watchdog {
  /** Sets the process to terminate; undefined for none. */
  watch(pid: number | undefined): void;
  /** Resolves when the watchdog has exited. */
  close(): Promise<void>;
}

/**
 * The shell reads process IDs until its stdin closes, and then terminates the last one. The kernel closes the pipe
 * however the supervisor dies. The shell has its own process group, so Ctrl-C does not reach it.
 */
const script =
  'last=0; while read -r pid; do last=$pid; done; [ "$last" -eq 0 ] || kill "$last" 2>/dev/null; :';

export function startWatchdog(): Watchdog {
  const child = spawn("sh", ["-c", script], { detached: true, stdio: ["pipe", "ignore", "ignore"] });
  const exited = new Promise<void>((resolve) => {
    child.once("exit", () => resolve());
    child.once("error", () => resolve());
  });
  child.stdin.on("error", () => {});
  return {
    watch: (pid) => void child.stdin.write(`${pid ?? 0}\n`),
    async close() {
      child.stdin.end("0\n");
      await exited;
    },
  };
}
