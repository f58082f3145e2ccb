import { comparisonTables, failureNote } from "../../report/comparison.ts";
import type { ClientSample } from "./measure.ts";

/** @param samples - in the order of their repetitions */
export function clientReport(samples: readonly ClientSample[]): string {
  const tables = comparisonTables(samples, {
    title: "call, in flight",
    nameOf: ({ call, inFlight }) => `${call.toUpperCase()}, ${inFlight}`,
    figures: [
      { title: "p50 ms", of: ({ p50Us }) => p50Us / 1000, decimals: 1 },
      { title: "server CPU µs/call", of: ({ serverCpuUs }) => serverCpuUs },
      { title: "client CPU µs/call", of: ({ clientCpuUs }) => clientCpuUs },
    ],
  });
  return tables + failureNote(samples);
}
