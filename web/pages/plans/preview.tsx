import { useState } from "preact/hooks";
import { KvorumError } from "#client";
import type { Api } from "../../api/api.ts";
import type { Plan, Status } from "../../api/types.ts";
import { bytes, capital, count, errorText, percent, plural, time } from "../../logic/format.ts";
import {
  advisesSplits,
  drainMinutes,
  etaText,
  type PlanKind,
  premisesOf,
  titleOf,
  totalsOf,
  unchanged,
  withOwnAdvice,
} from "../../logic/plans.ts";
import { hrefOf } from "../../logic/route.ts";
import { navigate } from "../../state/browser.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { type Once, useAction } from "../../state/use-action.ts";
import { usePoll } from "../../state/use-poll.ts";
import { Badge, Card, Empty, Failure, Loaded, Notice, Select, Stats } from "../../ui/basics.tsx";
import { ConfirmButton } from "../../ui/confirm.tsx";
import { EmptyNodes } from "../../ui/empty-nodes.tsx";
import { Distribution } from "./distribution.tsx";
import { Steps } from "./steps.tsx";

const blockersShown = 5;

interface Subject {
  readonly kind: PlanKind;
  /** Empty for a rebalance. */
  readonly node: string;
}

interface PreviewProps {
  readonly kind: PlanKind;
  readonly node: string | undefined;
  readonly status: Status;
  readonly onApplied: (plan: Plan, operation: string) => void;
}

function requestPlan({ kv: { admin } }: Api, { kind, node }: Subject, split: boolean): Promise<Plan> {
  const fields = { dry_run: true } as const;
  if (kind === "rebalance") return admin.rebalance(split ? { ...fields, split } : fields);
  return kind === "drain" ? admin.drainNode(node, fields) : admin.decommissionNode(node, fields);
}

/**
 * The server runs the steps that it stored under the plan's id, or fails with `conflict` if they are out of
 * date.
 */
function applyPlan(
  { kv: { admin } }: Api,
  { kind, node }: Subject,
  { plan }: Plan,
  once: Once,
): Promise<{ readonly operation?: string }> {
  if (kind === "rebalance") return admin.rebalance({ plan }, once);
  return kind === "drain"
    ? admin.drainNode(node, { plan, for: `${drainMinutes}m` }, once)
    : admin.decommissionNode(node, { plan }, once);
}

/** A rebalance does what it can in spite of its blockers. */
function canRun(kind: PlanKind, { steps, splits = [], blockers }: Plan): boolean {
  return kind === "rebalance" ? steps.length + splits.length > 0 : blockers.length === 0;
}

/**
 * A preview is not polled, so that the user can read it. When its premises change, another replaces it and
 * closes its dialog: Apply runs only the plan that is shown.
 */
export function Preview({ kind, node = "", status, onApplied }: PreviewProps) {
  const { api } = useDashboard();
  const subject = { kind, node: kind === "rebalance" ? "" : node };
  const isChosen = kind === "rebalance" || node !== "";
  const [split, setSplit] = useState(false);
  const preview = usePoll(isChosen ? `${kind} ${split} ${premisesOf(status)}` : undefined, async () => ({
    plan: await requestPlan(api, subject, split),
    atMs: Date.now(),
  }));
  const candidates = status.nodes.filter(
    ({ membership }) => membership === "active" || (membership === "draining" && kind !== "drain"),
  );
  const controls = (
    <>
      {kind !== "rebalance" && (
        <Select
          label="Node"
          value={node}
          options={[["", "choose…"], ...candidates.map(({ name }) => [name, name] as const)]}
          onChange={(next) => navigate(hrefOf("plans", { kind, node: next }))}
        />
      )}
      {(split || (preview.data !== undefined && advisesSplits(preview.data.plan))) && (
        <button type="button" onClick={() => setSplit(!split)}>
          Preview {split ? "without" : "with"} splits
        </button>
      )}
      <button type="button" disabled={!isChosen} onClick={preview.refresh}>
        Preview again
      </button>
    </>
  );
  const { plan, atMs = 0 } = preview.data ?? {};
  const runnable = plan !== undefined && canRun(kind, plan) ? plan : undefined;
  const title = titleOf({ kind, plan: "", ...(subject.node === "" ? {} : { node }) });
  return (
    <>
      <Card
        title={title}
        note={plan && <Badge tone="neutral">preview of {time(atMs)}</Badge>}
        controls={controls}
      >
        {!isChosen && (
          <Empty>Choose a node to see what would happen. Nothing changes until you apply the plan.</Empty>
        )}
        {isChosen && (
          <Loaded from={preview}>
            {(data) => (
              <Summary
                key={data.plan.plan}
                subject={subject}
                plan={data.plan}
                previewAgain={preview.refresh}
                onApplied={onApplied}
              />
            )}
          </Loaded>
        )}
      </Card>
      {plan?.distribution !== undefined && (
        <Distribution
          title={runnable === undefined ? "Present distribution" : "Resulting distribution"}
          shares={runnable === undefined ? plan.distribution.map(unchanged) : plan.distribution}
        />
      )}
      {runnable !== undefined && runnable.steps.length > 0 && (
        <Steps key={runnable.plan} steps={runnable.steps} />
      )}
    </>
  );
}

/** The plan's effect on what it balances, if it has any. */
function imbalanceStats({ of, before, after }: Plan["imbalance"]): (readonly [string, string])[] {
  const [from, to] = [percent(before), percent(after)];
  return from === to ? [] : [[of === undefined ? "Imbalance" : `Imbalance of ${of}`, `${from} → ${to}`]];
}

interface SummaryProps extends Pick<PreviewProps, "onApplied"> {
  readonly subject: Subject;
  readonly plan: Plan;
  readonly previewAgain: () => void;
}

function Summary({ subject, plan, previewAgain, onApplied }: SummaryProps) {
  const { api } = useDashboard();
  const apply = useAction();
  const { kind, node } = subject;
  const { steps, splits = [], blockers, warnings = [], imbalance } = plan;
  const totals = totalsOf(steps);
  const isBlocked = !canRun(kind, plan);
  const isStale = KvorumError.is(apply.error, "conflict");
  const run = (): void =>
    apply.run(async (once) => onApplied(plan, (await applyPlan(api, subject, plan, once)).operation ?? ""));
  const advice = plan.splits === undefined ? "“Preview with splits”" : "a later rebalance with splits";
  const lead = withOwnAdvice(plan.reason, advice);
  const again = (
    <button type="button" onClick={previewAgain}>
      Preview the new plan
    </button>
  );
  return (
    <>
      <p class="lead">{lead.startsWith(`${node} `) ? lead : capital(lead)}.</p>
      {!isBlocked && (
        <Stats
          items={[
            ...(splits.length === 0 ? [] : [["Shards to split", count(splits.length)] as const]),
            ["Replica moves", count(totals.moves)],
            ["Leader transfers", count(totals.transfers)],
            ["Data to copy", bytes(totals.bytes)],
            ["Estimated time", steps.length === 0 ? "–" : etaText(plan)],
            ...imbalanceStats(imbalance),
          ]}
        />
      )}
      {warnings.map((warning) => (
        <Notice key={warning} tone="warning">
          <strong>Less fault tolerance:</strong> {warning}.
        </Notice>
      ))}
      <EmptyNodes title="No data for" groups={plan.empty_nodes} advice={advice} />
      {blockers.slice(0, blockersShown).map(({ reason }) => (
        <Notice key={reason} tone={kind === "rebalance" ? "warning" : "critical"}>
          <strong>{kind === "rebalance" ? "Limited:" : "Blocked:"}</strong> {reason}.
        </Notice>
      ))}
      {blockers.length > blockersShown && (
        <Notice tone="neutral">And {count(blockers.length - blockersShown)} more.</Notice>
      )}
      {isStale ? (
        <Notice tone="warning" action={again}>
          <strong>Nothing was applied:</strong> {errorText(apply.error)}.
        </Notice>
      ) : (
        <Failure error={apply.error} />
      )}
      <footer>
        <span class="note">
          Apply runs exactly these {splits.length > 0 && "splits and "}steps, or none if a change of the
          cluster has outdated them.
        </span>
        <div class="controls">
          <ConfirmButton
            label={apply.isBusy ? "Applying…" : "Apply…"}
            class={kind === "decommission" ? "danger" : "primary"}
            question={kind === "rebalance" ? "Apply this rebalance?" : `${capital(kind)} ${node}?`}
            verb="Apply plan"
            phrase={kind === "decommission" ? node : undefined}
            disabled={isBlocked || isStale || apply.isBusy}
            onConfirm={run}
          >
            {warnings.map((warning) => (
              <strong key={warning}>{capital(warning)}. </strong>
            ))}
            This {splits.length > 0 && `splits ${plural(splits.length, "shard")}, `}runs{" "}
            {plural(steps.length, "step")} and copies {bytes(totals.bytes)}, in about {etaText(plan)}. The
            cluster keeps serving requests.{" "}
            {kind !== "rebalance" &&
              `${node} ${kind === "drain" ? "leads no shard" : "holds no data"} until you return it to service. `}
            {kind === "drain" &&
              `Its replicas are not rebuilt elsewhere for ${drainMinutes} minutes, even if it is down. `}
            You can cancel at any time; finished steps are not undone.
          </ConfirmButton>
        </div>
      </footer>
    </>
  );
}
