import { useState } from "preact/hooks";
import type { Plan, Status } from "../../api/types.ts";
import { holdText, type PlanKind, planKinds } from "../../logic/plans.ts";
import { hrefOf, type Route } from "../../logic/route.ts";
import { navigate } from "../../state/browser.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { useAction } from "../../state/use-action.ts";
import { Badge, Card, Empty, Failure, Loaded, PageHead } from "../../ui/basics.tsx";
import { ConfirmButton } from "../../ui/confirm.tsx";
import { History, RunningJobs } from "./jobs.tsx";
import { Preview } from "./preview.tsx";
import { Progress } from "./progress.tsx";

const choices: Readonly<Record<PlanKind, readonly [title: string, purpose: string]>> = {
  rebalance: ["Rebalance", "Spread replicas and leaders evenly, such as after adding a node."],
  drain: ["Drain a node", "Hand its leaders to other nodes before a restart. Its data stays."],
  decommission: ["Decommission a node", "Move all its data to other nodes, to remove it permanently."],
};

export function PlansPage({ parameters }: Route) {
  const { cluster, may } = useDashboard();
  /** The plan that this tab applied last. An operation does not keep the distribution that it aims for. */
  const [applied, setApplied] = useState<Plan | undefined>(undefined);
  const { operation, node } = parameters;
  const kind = planKinds.find((one) => one === parameters["kind"]) ?? "rebalance";
  const onApplied = (plan: Plan, id: string): void => {
    setApplied(plan);
    cluster.refresh();
    navigate(hrefOf("plans", { operation: id }));
  };
  const page = (status: Status) => (
    <div class="sided">
      <aside>
        {may.changesCluster && (
          <nav class="card choices" aria-label="Kinds of plan">
            {planKinds.map((one) => (
              <a
                key={one}
                href={hrefOf("plans", { kind: one })}
                aria-current={operation === undefined && one === kind ? "page" : undefined}
              >
                <strong>{choices[one][0]}</strong>
                <span>{choices[one][1]}</span>
              </a>
            ))}
          </nav>
        )}
        <Balancing status={status} />
        <OutOfService status={status} />
        <History running={status.running} selected={operation} />
      </aside>
      <div class="stack">
        {operation === undefined && <RunningJobs running={status.running} />}
        {operation !== undefined ? (
          <Progress key={operation} id={operation} status={status} applied={applied} />
        ) : may.changesCluster ? (
          <Preview key={`${kind} ${node}`} kind={kind} node={node} status={status} onApplied={onApplied} />
        ) : (
          <div class="card">
            <Empty>
              Your token can follow operations. Previewing and applying a plan needs an admin token.
            </Empty>
          </div>
        )}
      </div>
    </div>
  );
  return (
    <>
      <PageHead title="Plans" />
      <Loaded from={cluster}>
        {({ status }) => (status === undefined ? <Empty>Plans need a quorum.</Empty> : page(status))}
      </Loaded>
    </>
  );
}

function Balancing({ status }: { readonly status: Status }) {
  const { api, cluster, may } = useDashboard();
  const change = useAction();
  const isOn = status.cluster.config["rebalance_enabled"] === true;
  const heldUntil = status.cluster.balancing_held_until;
  const [state, note] = !isOn
    ? ["paused", "Only plans balance the nodes. Lost replicas are still rebuilt."]
    : heldUntil !== undefined
      ? ["held", holdText(heldUntil)]
      : ["on", "Placement balances the nodes by itself, which can outdate a plan while you read it."];
  const toggle = (): void =>
    change.run(() => api.kv.admin.changeSettings({ rebalance_enabled: !isOn }).then(cluster.refresh));
  return (
    <Card
      title="Automatic balancing"
      controls={<Badge tone={state === "on" ? "good" : "warning"}>{state}</Badge>}
    >
      <div class="body">
        <p class="note">{note}</p>
        <Failure error={change.error} />
        {may.changesCluster && (
          <ConfirmButton
            label={isOn ? "Pause…" : "Resume…"}
            question={`${isOn ? "Pause" : "Resume"} automatic balancing?`}
            verb={isOn ? "Pause balancing" : "Resume balancing"}
            disabled={change.isBusy}
            onConfirm={toggle}
          >
            This sets <code>rebalance_enabled</code> to {String(!isOn)} for the whole cluster, until it is
            changed again.
          </ConfirmButton>
        )}
      </div>
    </Card>
  );
}

function OutOfService({ status }: { readonly status: Status }) {
  const { api, cluster, may } = useDashboard();
  const change = useAction();
  const nodes = status.nodes.filter(({ membership }) => membership !== "active");
  if (nodes.length === 0) return null;
  const { undrainNode, recommissionNode } = api.kv.admin;
  return (
    <Card title="Out of service">
      <ul class="list">
        {nodes.map(({ name, membership }) => (
          <li key={name} class="controls">
            <strong>{name}</strong>
            <span class="note grow">{membership}</span>
            {may.changesCluster && (
              <ConfirmButton
                label="Return…"
                question={`Return ${name} to service?`}
                verb="Return to service"
                disabled={change.isBusy}
                onConfirm={() =>
                  change.run(
                    (once) =>
                      (membership === "draining" ? undrainNode : recommissionNode)(name, {}, once).then(
                        cluster.refresh,
                      ),
                    `${name} ${membership}`,
                  )
                }
              >
                {name} can then hold replicas and lead shards again. Automatic balancing or a rebalance gives
                it its share.
              </ConfirmButton>
            )}
          </li>
        ))}
      </ul>
      <Failure error={change.error} />
    </Card>
  );
}
