import { type ChildProcess, fork } from "node:child_process";
import { extname } from "node:path";
import { fileURLToPath } from "node:url";
import { Histogram } from "../report/histogram.ts";
import type { LoadSpec } from "./generator.ts";
import type { FromLoad, LoadResult, ToLoad } from "./process.ts";

export interface LoadRun {
  readonly spec: LoadSpec;
  /** The number of processes that share the connections. */
  readonly processes: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
  /** Called at the start and at the end of the measurement. */
  readonly onMeasure: (phase: "begin" | "end") => void;
}

export interface LoadSummary {
  readonly operations: number;
  readonly failures: number;
  readonly lastFailure: string;
  readonly seconds: number;
  readonly latencies: Histogram;
  /** The CPU time of the generator processes. */
  readonly cpuUs: number;
}

/** Generates load in child processes, so that the measuring process stays idle. */
export async function runLoad({
  spec,
  processes,
  warmUpMs,
  measureMs,
  onMeasure,
}: LoadRun): Promise<LoadSummary> {
  const count = spec.workload === "fill" ? 1 : Math.min(processes, spec.connections);
  const loads = Array.from({ length: count }, (_, at) => {
    const connections = Math.floor((spec.connections + at) / count);
    return new LoadProcess({ ...spec, connections, seed: `${spec.seed}/${at}` }, warmUpMs);
  });
  try {
    if (spec.workload !== "fill") {
      await Promise.all(loads.map((load) => load.warm));
      onMeasure("begin");
      for (const load of loads) load.measure(measureMs);
    }
    const results = await Promise.all(loads.map((load) => load.measured));
    onMeasure("end");
    return summarize(results);
  } finally {
    for (const load of loads) load.kill();
  }
}

function summarize(results: readonly LoadResult[]): LoadSummary {
  const sum = (of: (result: LoadResult) => number): number =>
    results.reduce((total, result) => total + of(result), 0);
  const latencies = new Histogram();
  for (const result of results) latencies.add(new Histogram(result.latencies));
  return {
    operations: sum(({ operations }) => operations),
    failures: sum(({ failures }) => failures),
    lastFailure: results.find(({ lastFailure }) => lastFailure !== "")?.lastFailure ?? "",
    seconds: sum(({ elapsedMs }) => elapsedMs) / results.length / 1000,
    latencies,
    cpuUs: sum(({ cpuUs }) => cpuUs),
  };
}

class LoadProcess {
  readonly warm: Promise<void>;
  readonly measured: Promise<LoadResult>;
  readonly #child: ChildProcess;

  constructor(spec: LoadSpec, warmUpMs: number) {
    const program = new URL(`./process${extname(fileURLToPath(import.meta.url))}`, import.meta.url);
    this.#child = fork(fileURLToPath(program), { serialization: "advanced", stdio: ["ignore", 2, 2, "ipc"] });
    this.warm = this.#expect("warm").then(() => {});
    this.measured = this.#expect("measured").then(({ result }) => result);
    // A failure rejects both promises. The one that is not awaited must not become an unhandled rejection.
    this.warm.catch(() => {});
    this.measured.catch(() => {});
    this.#say({ kind: "spec", spec, warmUpMs });
  }

  measure(forMs: number): void {
    this.#say({ kind: "measure", forMs });
  }

  kill(): void {
    this.#child.kill("SIGKILL");
  }

  #say(message: ToLoad): void {
    this.#child.send(message);
  }

  #expect<K extends FromLoad["kind"]>(kind: K): Promise<Extract<FromLoad, { kind: K }>> {
    return new Promise((resolve, reject) => {
      this.#child.on("message", (message: FromLoad) => {
        if (message.kind === kind) resolve(message as Extract<FromLoad, { kind: K }>);
        else if (message.kind === "failed") reject(new Error(`the load failed: ${message.reason}`));
      });
      this.#child.once("exit", (code, signal) => {
        reject(new Error(`the load generator exited early (${signal ?? code})`));
      });
    });
  }
}
