import { byLayout, comparisonTables, failureNote } from "../../report/comparison.ts";
import type { Headline } from "../../report/headlines.ts";
import { median } from "../../report/statistics.ts";
import type { ClientSample } from "./measure.ts";

/** @param samples - in the order of their repetitions */
export function clientReport(samples: readonly ClientSample[]): string {
  const paired = byLayout(samples).flatMap(([layout, own]) => own.map((sample) => ({ ...sample, layout })));
  const tables = comparisonTables(paired, {
    title: "layout, call, in flight",
    nameOf: ({ layout, call, inFlight }) => `${layout} ${call.toUpperCase()}, ${inFlight}`,
    figures: [
      { title: "server CPU µs/call", of: ({ serverCpuUs }) => serverCpuUs },
      { title: "client CPU µs/call", of: ({ clientCpuUs }) => clientCpuUs },
    ],
  });
  return tables + failureNote(samples);
}

/** The two accounts of a transfer are nearly always in different hash shards. */
const headlineCalls = [
  { title: "Reads", call: "get", layout: "range" },
  { title: "Writes", call: "put", layout: "range" },
  { title: "Transactions across shards, which read and write two keys", call: "transfer", layout: "hash" },
] as const;

/** The rates with the most calls in flight. */
export function clientHeadlines(samples: readonly ClientSample[]): readonly Headline[] {
  const most = Math.max(...samples.map(({ inFlight }) => inFlight));
  const rateOf = (turns: readonly ClientSample[]): number => median(turns.map(({ perSecond }) => perSecond));
  return headlineCalls.flatMap(({ title, call, layout }): Headline[] => {
    const own = samples.filter((sample) => sample.call === call && sample.inFlight === most);
    const ours = own.filter((sample) => sample.system === "kvorum" && sample.layout === layout);
    const theirs = own.filter(({ system }) => system === "etcd");
    if (ours.length === 0 || theirs.length === 0) return [];
    // On shared cores, the side that needs more CPU time determines the rate.
    const isClientBound = median(theirs.map(({ clientCpuUs, serverCpuUs }) => clientCpuUs / serverCpuUs)) > 1;
    const caveat = isClientBound ? { caveat: "etcd's Node client limits its rate" } : {};
    const peer = { name: "etcd", value: rateOf(theirs) };
    return [{ title, unit: "a second", value: rateOf(ours), peer, ...caveat }];
  });
}
