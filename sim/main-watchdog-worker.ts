/**
 * The entry file of the watchdog's thread. It counts CPU time, because a run at a low priority on a busy
 * machine can wait for minutes.
 * @module
 */
import { writeSync } from "node:fs";
import { workerData } from "node:worker_threads";
import type { Watched } from "./main-watchdog.ts";

const { runs, seed, afterMs }: Watched = workerData;

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

let current = { run: 0, startMs: cpuMs() };

function check(): void {
  const run = Atomics.load(runs, 0);
  if (run !== current.run) current = { run, startMs: cpuMs() };
  if (cpuMs() - current.startMs < afterMs) return;
  const stuck = Atomics.load(seed, 0);
  // `process.stdout` of a thread writes through the main thread, which is blocked.
  writeSync(
    1,
    `seed ${stuck} FAILED: still running after ${Math.round(afterMs / 1000)} s of CPU time\n` +
      `  replay: npm run sim -- --seeds 1 --from ${stuck}\n`,
  );
  process.kill(process.pid, "SIGKILL");
}

setInterval(check, Math.min(1000, afterMs / 4));
