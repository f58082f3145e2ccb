import type { AdminRequest, ApiType } from "#proto";
import type { AdminOutcome, Router } from "#router/routing";

/**
 * Forwards the check whether a node can be stopped. During an upgrade, placement's leader may be of a release
 * without it. The node can then be stopped if any one node may fail.
 */
export function checkCanStop(
  router: Pick<Router, "admin">,
  request: AdminRequest,
  remainingMs: () => number,
  done: (outcome: AdminOutcome) => void,
): void {
  const name = String(request.parameters["name"]);
  const judge = (cluster: AdminOutcome): void => {
    if (cluster.kind !== "ok") return done(cluster);
    const { nodes, reason } = (cluster.body as ApiType<"Cluster">).can_lose;
    if (nodes > 0) return done({ ...cluster, body: { name, reason } satisfies ApiType<"StoppableNode"> });
    const detail = `${name} cannot be stopped safely: the cluster can lose no node`;
    done({ ...cluster, kind: "error", code: "blocked", detail, extra: { blockers: [{ reason }] } });
  };
  router.admin(request, remainingMs(), (outcome) => {
    if (outcome.kind === "ok" || outcome.code !== "no_such_route") return done(outcome);
    router.admin({ ...request, operation: "nodes.get" }, remainingMs(), (node) => {
      if (node.kind !== "ok") done(node);
      else router.admin({ operation: "cluster.get", parameters: {} }, remainingMs(), judge);
    });
  });
}
