import { useEffect } from "preact/hooks";
import type { NodeShare, Operation, Plan, Status, Task } from "../../api/types.ts";
import { bytes, capital, count, duration, percent, time } from "../../logic/format.ts";
import {
  etaText,
  holdText,
  nextStepOf,
  stateTones,
  titleOf,
  totalsOf,
  withOwnAdvice,
} from "../../logic/plans.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { useAction } from "../../state/use-action.ts";
import { usePoll } from "../../state/use-poll.ts";
import { Badge, Card, Failure, Loaded, Notice, Stats } from "../../ui/basics.tsx";
import { ConfirmButton } from "../../ui/confirm.tsx";
import { Distribution } from "./distribution.tsx";
import { Steps } from "./steps.tsx";

/** With more steps than this, the bar has one part per state instead of one per step. */
const segmentsMax = 80;
const barOrder: readonly Task["state"][] = ["done", "failed", "running", "cancelled", "waiting"];

interface ProgressProps {
  readonly id: string;
  readonly status: Status;
  readonly applied: Plan | undefined;
}

export function Progress({ id, status, applied }: ProgressProps) {
  const { api, cluster } = useDashboard();
  const polled = usePoll<Operation>(
    id,
    () => api.poll.getOperation(id),
    // Each response lists all steps.
    (last) => (last === undefined || mayChange(last) ? 1_000 + 3 * (last?.steps?.length ?? 0) : undefined),
  );
  const isOver = polled.data !== undefined && polled.data.state !== "running";
  // The rest of the page must not lag behind the end of the operation.
  useEffect(() => {
    if (isOver) cluster.refresh();
  }, [isOver]);
  return (
    <Loaded from={polled}>
      {(operation) => {
        const target = operation.plan === applied?.plan ? applied?.distribution : undefined;
        const { steps = [], state } = operation;
        return (
          <>
            <Summary operation={operation} status={status} refresh={polled.refresh} />
            {target !== undefined && state === "running" && (
              <Distribution
                title="Now, and when the plan is done"
                shares={remainingOf(target, status)}
                measures={["replicas", "leaders"]}
              />
            )}
            {steps.length > 0 && <Steps steps={steps} isOver={isOver} />}
          </>
        );
      }}
    </Loaded>
  );
}

/** A step or a split that a cancel could not stop ends later, and so does the hold of balancing. */
function mayChange({ state, steps = [], balancing_held_until: heldUntil }: Operation): boolean {
  return state === "running" || heldUntil !== undefined || steps.some((step) => step.state === "running");
}

function remainingOf(target: readonly NodeShare[], { nodes }: Status): NodeShare[] {
  return target.map((share) => {
    const { replicas = 0, leaders = 0 } = nodes.find(({ name }) => name === share.node) ?? {};
    return {
      ...share,
      replicas: { ...share.replicas, before: replicas },
      leaders: { ...share.leaders, before: leaders },
    };
  });
}

interface SummaryProps {
  readonly operation: Operation;
  readonly status: Status;
  readonly refresh: () => void;
}

function Summary({ operation, status, refresh }: SummaryProps) {
  const { api, may } = useDashboard();
  const cancel = useAction();
  const {
    id,
    kind,
    node,
    state,
    steps = [],
    detail,
    blocked_by: blockedBy,
    started_at: startedAt,
    finished_at: finishedAt,
    balancing_held_until: heldUntil,
  } = operation;
  const next = nextStepOf(operation, status);
  const isRunning = state === "running";
  const copied = totalsOf(steps.filter((step) => step.state === "done")).bytes;
  const tookMs = Math.max(
    0,
    (finishedAt === undefined ? Date.now() : Date.parse(finishedAt)) - Date.parse(startedAt),
  );
  const run = (): void =>
    cancel.run(async (once) => {
      await api.kv.admin.cancelOperation(id, {}, once);
      refresh();
    });
  const cancelButton = (
    <ConfirmButton
      label="Cancel…"
      class="danger"
      question={`Cancel operation ${id}?`}
      verb="Cancel operation"
      disabled={cancel.isBusy}
      onConfirm={run}
    >
      It stops at a safe point. Finished steps are not undone.
      {node !== undefined && ` ${node} returns to service.`}
      {kind === "rebalance" && " Automatic balancing is then held for 10 minutes."}
    </ConfirmButton>
  );
  const controls =
    isRunning &&
    (may.changesCluster ? cancelButton : <span class="note">A cancel needs an admin token.</span>);
  return (
    <Card
      title={titleOf(operation)}
      note={<Badge tone={stateTones[state]}>{state}</Badge>}
      controls={controls}
    >
      <p class="lead">{capital(withOwnAdvice(operation.reason))}.</p>
      <Bar operation={operation} />
      <Stats
        items={[
          ["Steps done", `${count(operation.steps_done)} / ${count(operation.steps_total)}`],
          ["Data copied", `${bytes(copied)} / ${bytes(totalsOf(steps).bytes)}`],
          ["Started", time(startedAt)],
          [isRunning ? "Running for" : "Took", duration(tookMs)],
          ...(isRunning ? [["Time left", etaText(operation)] as const] : []),
        ]}
      />
      {blockedBy !== undefined && <Notice tone="info">Waiting: {blockedBy}.</Notice>}
      {detail !== undefined && <Notice tone={stateTones[state]}>{capital(detail)}.</Notice>}
      {heldUntil !== undefined && <Notice tone="info">{holdText(heldUntil)}</Notice>}
      {next !== undefined && <Notice tone={next.tone}>{next.text}</Notice>}
      <Failure error={cancel.error} />
    </Card>
  );
}

function Bar({ operation: { steps = [], progress } }: { readonly operation: Operation }) {
  const counted = barOrder.map(
    (state) => [state, steps.filter((step) => step.state === state).length] as const,
  );
  const byState =
    steps.length > 0
      ? counted
      : ([
          ["done", progress],
          ["waiting", 1 - progress],
        ] as const);
  const parts = byState.flatMap(([state, size]) =>
    steps.length > 0 && steps.length <= segmentsMax
      ? Array.from({ length: size }, (_, i) => ({ key: `${state}${i}`, state, size: 1 }))
      : [{ key: state, state, size }],
  );
  return (
    <div
      class="progress"
      role="progressbar"
      aria-label="Progress"
      aria-valuenow={Math.round(progress * 100)}
      aria-valuetext={percent(progress)}
    >
      {parts.map(
        ({ key, state, size }) =>
          size > 0 && <i key={key} class={stateTones[state]} style={{ flexGrow: String(size * 100) }} />,
      )}
    </div>
  );
}
