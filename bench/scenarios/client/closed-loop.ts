/** A closed loop: each caller starts its next call when its previous one has ended. @module */
import { setTimeout as pause } from "node:timers/promises";
import { Histogram } from "../../report/histogram.ts";
import { cpuUs } from "../../servers/proc.ts";

export interface Loop {
  readonly inFlight: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
  readonly serverPids: readonly number[];
}

export interface LoopResult {
  readonly calls: number;
  readonly failures: number;
  readonly lastFailure: string;
  readonly seconds: number;
  readonly p50Us: number;
  readonly p99Us: number;
  /** Totals over the measured time. */
  readonly clientCpuUs: number;
  readonly serverCpuUs: number;
}

/** Resolves after the last call has ended. */
export async function runLoop(loop: Loop, call: () => Promise<unknown>): Promise<LoopResult> {
  const { inFlight, warmUpMs, measureMs, serverPids } = loop;
  let latencies = new Histogram();
  let failures = 0;
  let lastFailure = "";
  let running = true;
  const caller = async (): Promise<void> => {
    while (running) {
      const startMs = performance.now();
      try {
        await call();
        latencies.record((performance.now() - startMs) * 1000);
      } catch (error) {
        failures++;
        lastFailure = String(error);
        // A call that fails without I/O would otherwise keep the loop's timers from running.
        await pause(1);
      }
    }
  };
  const callers = Array.from({ length: inFlight }, caller);
  await pause(warmUpMs);
  const serverBefore = cpuUs(serverPids);
  const before = process.cpuUsage();
  const startMs = performance.now();
  latencies = new Histogram();
  failures = 0;
  await pause(measureMs);
  running = false;
  const { user, system } = process.cpuUsage(before);
  const result = {
    calls: latencies.total,
    failures,
    lastFailure,
    seconds: (performance.now() - startMs) / 1000,
    p50Us: latencies.quantileUs(0.5),
    p99Us: latencies.quantileUs(0.99),
    clientCpuUs: user + system,
    serverCpuUs: cpuUs(serverPids) - serverBefore,
  };
  await Promise.all(callers);
  return result;
}
