/**
 * The objects of this release, with the fields that the scripts read.
 * @module
 */
import { admin, adminList, kubernetes, undefinedIfNotFound, variable } from "./api.mjs";

/**
 * @typedef {object} Metadata
 * @property {string} name
 * @property {string} uid
 * @property {number} [generation]
 * @property {string} [deletionTimestamp]
 * @property {Record<string, string>} [labels]
 * @property {Record<string, string>} [annotations]
 *
 * @typedef {object} StatefulSet
 * @property {Metadata} metadata
 * @property {{ replicas: number, minReadySeconds?: number, template: Template }} spec
 * @property {{ observedGeneration?: number, updateRevision?: string }} status
 *
 * @typedef {{ spec: { containers: { env: { name: string, value?: string }[] }[] } }} Template
 *
 * @typedef {object} Pod
 * @property {Metadata} metadata
 * @property {{ conditions?: Condition[], containerStatuses?: Container[] }} status
 *
 * @typedef {{ state: { running?: object }, restartCount: number }} Container
 * @typedef {{ type: string, status: string, lastTransitionTime: string }} Condition
 * @typedef {{ metadata: Metadata, status: { phase?: string } }} Claim
 *
 * @typedef {object} Member
 * @property {string} name
 * @property {string} liveness
 * @property {string} membership
 * @property {number} replicas
 * @property {Record<string, string>} labels
 *
 * @typedef {object} Cluster
 * @property {number} version
 * @property {{ members: string[] }} placement
 * @property {{ nodes: number, reason: string, limited_by?: string }} can_lose
 * @property {{ replicas: number }} config
 */

/** The state of the scripts, as annotations of the nodes' StatefulSet. Helm leaves them alone. */
export const marks = {
  /** The `replicaCount` of the latest hook that had work to do. A hook with another count stops. */
  target: "kvorum/target-count",
  /** Nodes from this ordinal on are being decommissioned for a lower `replicaCount`. */
  leaving: "kvorum/leaving-from",
  /** Nodes from this ordinal on hold nothing. The admission policy permits this number of pods. */
  empty: "kvorum/empty-from",
  /** The number of replicas has been raised, or needed no raise. A later change is the operator's. */
  replicated: "kvorum/replicated",
  /** Tells the next upgrade which tokens every node can read, and whether it can go pod by pod. */
  version: "kvorum/cluster-version",
};

export const clusterName = () => variable("CLUSTER");

/**
 * @param {string} name
 * @returns {number} -1 for a node or claim that does not belong to the StatefulSet
 */
export function ordinalOf(name) {
  return Number(new RegExp(`^(?:data-)?${clusterName()}-(\\d+)$`).exec(name)?.[1] ?? -1);
}

/**
 * @param {string} name
 * @returns {Promise<StatefulSet | undefined>}
 */
export function statefulSet(name) {
  return kubernetes("GET", "apis/apps/v1", `statefulsets/${name}`).catch(undefinedIfNotFound);
}

/** @param {Record<string, string | null>} annotations - null removes one */
export async function mark(annotations) {
  await kubernetes("PATCH", "apis/apps/v1", `statefulsets/${clusterName()}`, { metadata: { annotations } });
}

/** @param {"node" | "nats"} component */
export async function podsOf(component) {
  const labels = { name: "kvorum", instance: variable("RELEASE"), component };
  const selector = Object.entries(labels).map(([key, value]) => `app.kubernetes.io/${key}=${value}`);
  /** @type {{ items: Pod[] }} */
  const list = await kubernetes("GET", "api/v1", `pods?labelSelector=${encodeURIComponent(`${selector}`)}`);
  return list.items;
}

/** Goes by name, as the StatefulSet does: a claim that an operator has created or restored has no labels. */
export async function volumeOrdinals() {
  /** @type {{ items: Claim[] }} */
  const { items } = await kubernetes("GET", "api/v1", "persistentvolumeclaims");
  return items
    .filter(({ metadata, status }) => status.phase === "Bound" && metadata.deletionTimestamp === undefined)
    .filter(({ metadata }) => metadata.name.startsWith("data-"))
    .map(({ metadata }) => ordinalOf(metadata.name));
}

/** @returns {Promise<Member[]>} */
export const members = () => adminList("nodes");

/** @returns {Promise<Cluster>} */
export const cluster = () => admin("GET", "cluster");
