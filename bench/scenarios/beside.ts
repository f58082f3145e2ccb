/** Read latency under write load. @module */
import type { System } from "../load/requests.ts";
import { type LoadRun, runLoad } from "../load/run.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import type { RunningSystem } from "../servers/served.ts";
import { assertSuccess, type ThroughputOptions } from "./throughput.ts";

export interface BesideSample {
  readonly system: System;
  readonly readP50Us: number;
  readonly readP99Us: number;
  readonly writesPerSecond: number;
}

const writers = 32;
/** One reader per node, with pauses: the readers observe the write load and must not add to it. */
const readers = 3;
const readerPauseMs = 2;

/**
 * Measures stale reads, which need no disk, while writers keep every disk busy. The keys must already exist.
 */
export async function measureBeside(
  served: readonly RunningSystem[],
  options: ThroughputOptions,
): Promise<readonly BesideSample[]> {
  const samples: BesideSample[] = [];
  for (let repetition = 1; repetition <= options.repetitions; repetition++) {
    for (const system of served) {
      const sample = await measure(system, `${options.seed}/beside/${repetition}`, options);
      samples.push(sample);
      const [p50, p99] = [sample.readP50Us, sample.readP99Us].map((us) => (us / 1000).toFixed(2));
      const writes = `${Math.round(sample.writesPerSecond)} writes/s`;
      options.log(
        `${repetition}/${options.repetitions} beside ${system.system}: p50 ${p50} ms  p99 ${p99} ms  ${writes}`,
      );
    }
  }
  return samples;
}

async function measure(
  served: RunningSystem,
  seed: string,
  options: ThroughputOptions,
): Promise<BesideSample> {
  const { warmUpMs, measureMs, keys, valueBytes } = options;
  const { system, hosts } = served;
  const common = { system, hosts, keys, valueBytes, seed };
  const run: Omit<LoadRun, "spec"> = { processes: 1, warmUpMs, measureMs, onMeasure: () => {} };
  const [writes, reads] = await Promise.all([
    runLoad({ ...run, spec: { ...common, workload: "put", connections: writers } }),
    runLoad({ ...run, spec: { ...common, workload: "stale", connections: readers, pauseMs: readerPauseMs } }),
  ]);
  assertSuccess(served, "put", writes);
  assertSuccess(served, "stale", reads);
  return {
    system,
    readP50Us: reads.latencies.quantileUs(0.5),
    readP99Us: reads.latencies.quantileUs(0.99),
    writesPerSecond: writes.operations / writes.seconds,
  };
}

export function besideTable(samples: readonly BesideSample[]): string {
  const systems = [...new Set(samples.map(({ system }) => system))];
  return markdownTable(
    [
      { title: `stale GET with ${writers} writers`, align: "left" },
      { title: "p50 ms" },
      { title: "p99 ms" },
      { title: "PUT/s" },
    ],
    systems.map((system) => {
      const own = samples.filter((sample) => sample.system === system);
      const middle = (of: (sample: BesideSample) => number): number => median(own.map(of));
      return [
        system,
        formatNumber(
          middle(({ readP50Us }) => readP50Us / 1000),
          2,
        ),
        formatNumber(
          middle(({ readP99Us }) => readP99Us / 1000),
          2,
        ),
        formatNumber(middle(({ writesPerSecond }) => writesPerSecond)),
      ];
    }),
  );
}
