import { useMemo } from "preact/hooks";
import type { Activity } from "../../api/types.ts";
import { columnsOf, type Field } from "../../logic/activity.ts";
import { duration, percent, rate } from "../../logic/format.ts";
import { useDashboard } from "../../state/dashboard.ts";
import type { Polled } from "../../state/use-poll.ts";
import { Loaded } from "../../ui/basics.tsx";
import { Chart, type ChartSpec } from "../../ui/chart.tsx";

export interface Spec extends ChartSpec {
  readonly series: readonly (ChartSpec["series"][number] & { readonly field: Field })[];
}

export const requestSpecs: readonly Spec[] = [
  {
    title: "Requests per second",
    series: [
      { field: "reads_per_s", label: "reads", colour: "accent" },
      { field: "writes_per_s", label: "writes", colour: "second" },
    ],
    format: rate,
    topMin: 10,
  },
  {
    title: "Latency",
    series: [
      { field: "p50_ms", label: "median", colour: "accent" },
      { field: "p99_ms", label: "p99", colour: "second" },
    ],
    format: duration,
    topMin: 2,
  },
  {
    title: "Errors per second",
    series: [{ field: "errors_per_s", label: "failed", colour: "critical" }],
    format: rate,
    topMin: 1,
  },
  {
    title: "Cache hit rate",
    series: [{ field: "cache_hit_rate", label: "row cache", colour: "accent" }],
    format: percent,
    topMin: 1,
    topMax: 1,
  },
];

export function Charts({
  specs,
  activity,
}: {
  readonly specs: readonly Spec[];
  readonly activity: Polled<Activity>;
}) {
  return (
    <Loaded from={activity}>
      {(data) => (
        <div class="charts">
          {specs.map((spec) => (
            <ActivityChart key={spec.title} spec={spec} activity={data} />
          ))}
        </div>
      )}
    </Loaded>
  );
}

function ActivityChart({ spec, activity }: { readonly spec: Spec; readonly activity: Activity }) {
  const { api } = useDashboard();
  const fields = spec.series.map(({ field }) => field);
  const data = useMemo(() => columnsOf(activity, fields, api.nowMs()), [spec, activity]);
  return <Chart spec={spec} data={data} />;
}
