/**
 * Completes a change of values: restarts outdated pods one at a time, removes the nodes that a scale-down has
 * emptied, and raises the replicas of a cluster that has grown to three nodes. It is ready while nothing is
 * left to do. Each pass reads all state anew, so it may stop at any time.
 * @module
 */
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import {
  admin,
  adminList,
  kubernetes,
  log,
  messageOf,
  Rejection,
  undefinedIfNotFound,
  variable,
} from "./api.mjs";
import { cluster, clusterName, mark, marks, members, ordinalOf, podsOf, statefulSet } from "./release.mjs";
import { nextStep } from "./rollout.mjs";

/** @typedef {import("./rollout.mjs").Group} Group */

const passMs = 2_000;
/** A follower within this many entries of its leader has caught up, as for placement. */
const lagMax = 256;

/**
 * @param {string} name
 * @param {"node" | "nats"} component
 * @returns {Promise<Group>}
 */
async function groupOf(name, component) {
  const set = await statefulSet(name);
  if (set?.metadata.annotations?.["kvorum/checksum"] !== variable("CHECKSUM"))
    throw new Error(`the StatefulSet ${name} does not have this release's values yet`);
  return { set, pods: await podsOf(component) };
}

/** @param {string} node */
async function whyNeeded(node) {
  try {
    await admin("GET", `nodes/${node}/can-stop`);
    return undefined;
  } catch (error) {
    if (!(error instanceof Rejection) || error.status >= 500) return messageOf(error);
    // A pod that has not joined is unknown, and a shard with one replica never passes the check. The restart
    // then waits until waiting can gain nothing.
    const isFinal = error.status === 404 || error.hasTooFewReplicas;
    return isFinal ? await whyNotWhole().catch(messageOf) : error.message;
  }
}

async function whyNotWhole() {
  const away = (await members()).find(
    ({ liveness, membership }) => liveness !== "up" || membership === "draining",
  );
  if (away !== undefined) return `${away.name} is ${away.liveness} and ${away.membership}`;
  /** @type {{ id: number, health: string, replicas: { match_lag: number | null }[] }[]} */
  const shards = await adminList("shards");
  const behind = shards.find(
    ({ health, replicas }) =>
      health !== "healthy" || replicas.some((r) => (r.match_lag ?? Infinity) > lagMax),
  );
  if (behind !== undefined) return `a replica of shard ${behind.id} has not caught up`;
  const { can_lose: canLose, placement } = await cluster();
  return placement.members.length > 1 && canLose.nodes === 0 && canLose.limited_by === "placement"
    ? canLose.reason
    : undefined;
}

/**
 * The claim goes first: only the node's record proves that the volume holds nothing.
 * @param {Group} nodes
 */
async function removeEmptiedNodes({ set, pods }) {
  const { replicas } = set.spec;
  // An operator has stopped the whole cluster.
  if (replicas === 0) return;
  const surplus = (await members()).filter(({ name }) => ordinalOf(name) >= replicas);
  for (const { name, membership, replicas: held } of surplus) {
    if (membership !== "decommissioned" || held > 0)
      throw new Error(
        `${name} has no pod, and is not decommissioned: raise replicaCount, or remove the node`,
      );
    if (pods.some(({ metadata }) => metadata.name === name)) throw new Error(`${name} is still stopping`);
    await kubernetes("DELETE", "api/v1", `persistentvolumeclaims/data-${name}`).catch(undefinedIfNotFound);
    await admin("DELETE", `nodes/${name}`);
    log(`removed the decommissioned node ${name} and its claim`);
  }
  if (Number(set.metadata.annotations?.[marks.leaving]) >= replicas)
    await mark({ [marks.leaving]: null, [marks.empty]: null });
}

/** @param {Group} nodes */
async function followCluster({ set }) {
  const { annotations = {} } = set.metadata;
  const { version, config } = await cluster();
  // This pass must already know the version, or it would restart a pod of a cluster that is too old.
  set.metadata.annotations = { ...annotations, [marks.version]: `${version}` };
  if (annotations[marks.version] !== `${version}`) await mark({ [marks.version]: `${version}` });
  if (set.spec.replicas < 3 || marks.replicated in annotations || variable("RAISE_REPLICAS") !== "true")
    return;
  if (config.replicas === 1) {
    const up = (await members()).filter(({ liveness }) => liveness === "up").length;
    if (up < 3) throw new Error(`each key has one replica until three nodes are up; ${up} are`);
    await admin("PATCH", "config", { replicas: 3 });
    log("raised the setting replicas from 1 to 3; a keyspace with its own number keeps it");
  }
  await mark({ [marks.replicated]: "true" });
}

/**
 * A node of this image serves nothing in a cluster below the previous release's version. Each restart would
 * only take a node away, so the operator must restart all at once (R141).
 * @param {Group} nodes
 */
function whyNotPodByPod({ set }) {
  const version = Number(set.metadata.annotations?.[marks.version] ?? Infinity);
  if (version >= Number(variable("PREVIOUS_VERSION"))) return undefined;
  const selector = `app.kubernetes.io/instance=${variable("RELEASE")},app.kubernetes.io/component=node`;
  const command = `kubectl -n ${variable("NAMESPACE")} delete pod -l ${selector} --grace-period=10`;
  return `cluster version ${version} is too old for an upgrade pod by pod: restart all nodes at once with ${command}; the log of a new pod names the nodes that it awaits`;
}

/** @returns {Promise<string | undefined>} what is left to do */
async function pass() {
  const nodes = await groupOf(clusterName(), "node");
  const nats = await groupOf(`${clusterName()}-nats`, "nats");
  // A rollout may be what repairs the cluster, so it does not depend on these two.
  const left = [
    await followCluster(nodes).catch(messageOf),
    await removeEmptiedNodes(nodes).catch(messageOf),
  ].find((why) => why !== undefined);
  const tooOld = whyNotPodByPod(nodes);
  if (tooOld !== undefined) return tooOld;
  const step = await nextStep(nodes, nats, Date.now(), whyNeeded);
  if (step.kind === "done") return left ?? undefined;
  if (step.kind === "wait") return step.why;
  const { name, uid } = step.pod.metadata;
  const deleteOptions = { preconditions: { uid } };
  // An eviction respects the disruption budget, and so a concurrent drain of a machine.
  const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name }, deleteOptions };
  if (step.kind === "evict") await kubernetes("POST", "api/v1", `pods/${name}/eviction`, eviction);
  else await kubernetes("DELETE", "api/v1", `pods/${name}`, deleteOptions);
  return `${name} is restarting`;
}

/** @type {string | undefined} */
let pending = "the first pass has not ended";
createServer((request, response) => {
  response.statusCode = request.url === "/readyz" && pending !== undefined ? 503 : 200;
  response.end();
}).listen(7491);
// The first process of a container has no default action for signals.
process.on("SIGTERM", () => process.exit(0));
for (; ; await sleep(passMs)) {
  const why = await pass().catch(messageOf);
  if (why !== pending) log(why === undefined ? "all pods are up to date" : `waiting: ${why}`);
  pending = why;
}
