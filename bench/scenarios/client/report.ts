import { byLayout, comparisonTables, failureNote } from "../../report/comparison.ts";
import type { ClientSample } from "./measure.ts";

/** @param samples - in the order of their repetitions */
export function clientReport(samples: readonly ClientSample[]): string {
  const paired = byLayout(samples).flatMap(([layout, own]) => own.map((sample) => ({ ...sample, layout })));
  const tables = comparisonTables(paired, {
    title: "layout, call, in flight",
    nameOf: ({ layout, call, inFlight }) => `${layout} ${call.toUpperCase()}, ${inFlight}`,
    figures: [
      { title: "p50 ms", of: ({ p50Us }) => p50Us / 1000, decimals: 1 },
      { title: "server CPU µs/call", of: ({ serverCpuUs }) => serverCpuUs },
      { title: "client CPU µs/call", of: ({ clientCpuUs }) => clientCpuUs },
    ],
  });
  return tables + failureNote(samples);
}
