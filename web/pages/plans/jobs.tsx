import type { Operation } from "../../api/types.ts";
import { count, plural, time } from "../../logic/format.ts";
import { etaText, isJob, recentOperations, stateTones, titleOf } from "../../logic/plans.ts";
import { hrefOf } from "../../logic/route.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { usePoll } from "../../state/use-poll.ts";
import { Badge, Card, Empty, Loaded, Meter, Notice } from "../../ui/basics.tsx";

const historyMax = 8;
const historyPauseMs = 15_000;

export function RunningJobs({ running }: { readonly running: readonly Operation[] }) {
  return (
    <>
      {running.filter(isJob).map((job) => (
        <Notice
          key={job.id}
          tone="info"
          action={<a href={hrefOf("plans", { operation: job.id })}>Show progress</a>}
        >
          <strong>{titleOf(job)}</strong> <Meter share={job.progress} /> {count(job.steps_done)} of{" "}
          {plural(job.steps_total, "step")} done, about {etaText(job)} left
        </Notice>
      ))}
    </>
  );
}

/**
 * The full listing is large, so it is loaded when a job starts or ends, and otherwise seldom, for repairs.
 */
export function History({
  running,
  selected,
}: {
  readonly running: readonly Operation[];
  readonly selected: string | undefined;
}) {
  const { api } = useDashboard();
  const ids = running.filter(isJob).map(({ id }) => id);
  const jobs = usePoll(
    `${ids} ${selected}`,
    async () => recentOperations(await api.poll.listOperations()).slice(0, historyMax),
    historyPauseMs,
  );
  return (
    <Card title="Recent operations">
      <Loaded from={jobs}>
        {(all) =>
          all.length === 0 ? (
            <Empty>None yet.</Empty>
          ) : (
            <ul class="list">
              {all.map((job) => (
                <li key={job.id}>
                  <a
                    class="controls"
                    href={hrefOf("plans", { operation: job.id })}
                    aria-current={job.id === selected ? "page" : undefined}
                  >
                    <span class="grow">{job.title}</span>
                    <span class="note">{time(job.started_at)}</span>
                    <Badge tone={stateTones[job.state]}>{job.state}</Badge>
                  </a>
                </li>
              ))}
            </ul>
          )
        }
      </Loaded>
    </Card>
  );
}
