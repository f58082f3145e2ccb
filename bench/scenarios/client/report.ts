import { byLayout, comparisonTables, failureNote } from "../../report/comparison.ts";
import type { Headline } from "../../report/headlines.ts";
import { median } from "../../report/statistics.ts";
import { formatNumber } from "../../report/table.ts";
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
  { name: "a read", call: "get", layout: "range" },
  { name: "a write", call: "put", layout: "range" },
  { name: "a transaction of two keys", call: "transfer", layout: "range" },
  { name: "such a transaction across shards", call: "transfer", layout: "hash" },
] as const;

/**
 * The servers' CPU time with the most calls in flight. The rates would not compare the servers, because
 * etcd's Node client limits its own.
 */
export function clientHeadlines(samples: readonly ClientSample[]): readonly Headline[] {
  const most = Math.max(...samples.map(({ inFlight }) => inFlight));
  const costsOf = (turns: readonly ClientSample[]): number[] => turns.map(({ serverCpuUs }) => serverCpuUs);
  return headlineCalls.flatMap(({ name, call, layout }): Headline[] => {
    const own = samples.filter((sample) => sample.call === call && sample.inFlight === most);
    const ours = own.filter((sample) => sample.system === "kvorum" && sample.layout === layout);
    const theirs = own.filter(({ system }) => system === "etcd");
    if (ours.length === 0 || theirs.length === 0) return [];
    const rate = formatNumber(median(ours.map(({ perSecond }) => perSecond)));
    const title = `CPU time of ${name}, at Kvorum's limit of ${rate} a second`;
    return [{ title, unit: "µs", turns: costsOf(ours), peer: { name: "etcd", turns: costsOf(theirs) } }];
  });
}
