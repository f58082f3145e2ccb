/**
 * The hook before an upgrade or a rollback. It decommissions the nodes that a lower `replicaCount` would
 * stop, and fails, with the reason, if the change is unsafe. It repeats the checks of templates/checks.yaml
 * that the API server does not make, because a rollback and `helm template` cannot look anything up.
 * @module
 */
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { admin, adminList, log, messageOf, Rejection, variable } from "./api.mjs";
import {
  cluster,
  clusterName,
  mark,
  marks,
  members,
  ordinalOf,
  statefulSet,
  volumeOrdinals,
} from "./release.mjs";

/**
 * @typedef {import("./release.mjs").StatefulSet} StatefulSet
 * @typedef {import("./release.mjs").Member} Member
 */

/**
 * @type {{ replicaCount: number, tls: boolean, acceptDowntime: boolean, identity: Record<string, string>,
 *   digests: Record<string, string>, authoritySerial?: string }}
 */
const wanted = JSON.parse(variable("WANTED"));
const count = wanted.replicaCount;
/** Consecutive calls that may fail, for example during an election. */
const failuresMax = 10;

/**
 * @template T
 * @param {() => Promise<T>} action
 * @returns {Promise<T>}
 */
async function retry(action) {
  for (let failures = 1; ; failures++, await sleep(1_000)) {
    try {
      return await action();
    } catch (error) {
      if (failures === failuresMax) throw error;
    }
  }
}

/** @param {StatefulSet} set */
function checkValues(set) {
  const live = Object.fromEntries(
    set.spec.template.spec.containers[0]?.env.map((e) => [e.name, e.value]) ?? [],
  );
  for (const [name, value] of Object.entries(wanted.identity))
    if ((live[name] ?? "") !== value)
      throw new Error(`extraEnv: ${name} cannot change, because the nodes would not find their data`);
  if (wanted.acceptDowntime) return;
  if (wanted.tls !== "KVORUM_TLS_CERT" in live)
    throw new Error(
      "a change of tls.enabled stops the cluster until all pods restart: set acceptDowntime=true",
    );
  for (const [file, digest] of Object.entries(wanted.digests))
    checkKept(file, (text) => createHash("sha256").update(text).digest("hex") === digest);
  // A backdated authority has another digest.
  checkKept("/etc/kvorum/tls/ca.crt", (text) => text.includes(wanted.authoritySerial ?? ""));
}

/**
 * @param {string} file
 * @param {(text: string) => boolean} isWanted
 */
function checkKept(file, isWanted) {
  if (existsSync(file) && !isWanted(readFileSync(file, "utf8")))
    throw new Error(
      `this would replace ${file}, and disconnect the nodes: use helm upgrade, or set auth.existingSecret and tls.existingSecret`,
    );
}

/** @param {Member[]} all */
async function checkRoom(all) {
  const staying = all.filter(({ name }) => ordinalOf(name) < count);
  const unfit = staying.find(({ liveness, membership }) => liveness !== "up" || membership !== "active");
  if (unfit !== undefined)
    throw new Error(`${unfit.name} stays, but is ${unfit.liveness} and ${unfit.membership}`);
  /** @type {{ name: string, replicas: number }[]} */
  const keyspaces = await adminList("keyspaces");
  const large = keyspaces.find(({ replicas }) => replicas > staying.length);
  if (large !== undefined)
    throw new Error(
      `the keyspace ${large.name} has ${large.replicas} replicas, but ${staying.length} nodes would stay`,
    );
  const voters = (await cluster()).placement.members.length;
  if (voters > staying.length)
    throw new Error(`placement has ${voters} voters, but ${staying.length} nodes would stay`);
  const zonesOf = (/** @type {Member[]} */ nodes) =>
    new Set(nodes.flatMap(({ labels }) => labels["zone"] ?? []));
  const zones = [...zonesOf(staying)];
  if (zones.length < 3 && zonesOf(all).size >= 3 && !wanted.acceptDowntime)
    throw new Error(
      `the nodes that stay are only in ${zones.join(" and ")}, so one zone would hold a quorum: set acceptDowntime=true to accept that`,
    );
}

/**
 * Decommissions the leaving nodes one by one. Each round lists them anew, because a pod of a recent scale-up
 * may join meanwhile, and receive the others' replicas. An operation continues if this process ends.
 */
async function emptyLeavingNodes() {
  let reported = "";
  const round = async () => {
    const left = (await members())
      .filter(({ name }) => ordinalOf(name) >= count)
      .filter(({ membership, replicas }) => membership !== "decommissioned" || replicas > 0)
      .sort((a, b) => ordinalOf(b.name) - ordinalOf(a.name));
    const set = await statefulSet(clusterName());
    if (set?.metadata.annotations?.[marks.target] !== `${count}`) return "superseded";
    const node = left.find(({ membership }) => membership === "decommissioning") ?? left[0];
    if (node === undefined) return "done";
    if (node.membership !== "decommissioning") await admin("POST", `nodes/${node.name}/decommission`);
    const line = `decommissioning ${node.name}: ${node.replicas} replicas are left`;
    if (line !== reported) log(line);
    reported = line;
    return "moving";
  };
  for (let state = await retry(round); state !== "done"; state = await retry(round)) {
    if (state === "superseded") throw new Error("a later upgrade or rollback has another replicaCount");
    await sleep(1_000);
  }
}

/**
 * Takes back the nodes that an earlier scale-down has emptied.
 * @param {number} from
 */
async function recommission(from) {
  for (const { name, membership } of await members()) {
    if (ordinalOf(name) < from || ordinalOf(name) >= count || !membership.startsWith("decommission"))
      continue;
    await admin("POST", `nodes/${name}/recommission`);
    log(`recommissioned ${name}`);
  }
}

/** Pods that still wait to found the cluster hold nothing. */
function isUnfounded() {
  return members().then(
    () => false,
    (error) => error instanceof Rejection && error.lacksFounders,
  );
}

/**
 * @param {StatefulSet} set
 * @param {number[]} volumes - the ordinals that have one
 */
async function scale({ spec: { replicas: live }, metadata: { annotations = {} } }, volumes) {
  const returning = volumes.filter((ordinal) => ordinal >= live && ordinal < count);
  const leavingFrom = Number(annotations[marks.leaving] ?? live);
  if (count >= live && returning.length === 0 && !(marks.leaving in annotations)) return;
  // The Job of an upgrade that has timed out may still run, and must not undo what follows.
  await mark({ [marks.target]: `${count}`, [marks.empty]: null });
  const all = await retry(members).catch(async (error) => {
    // More pods may be what restores the quorum, and a pod without a volume has never run.
    if (count >= live || volumes.every((ordinal) => ordinal < count)) return undefined;
    throw new Error(
      (await isUnfounded())
        ? "the cluster has not formed yet: uninstall it, delete its claims, and install it again"
        : `nodes can be decommissioned only while the cluster responds: ${messageOf(error)}`,
    );
  });
  if (all === undefined) {
    if (count < live) await mark({ [marks.leaving]: `${count}`, [marks.empty]: `${count}` });
    return;
  }
  const orphan = returning.find((ordinal) => all.every(({ name }) => ordinalOf(name) !== ordinal));
  if (orphan !== undefined)
    throw new Error(
      `the claim data-${clusterName()}-${orphan} belongs to no node of the cluster, and a removed node cannot start again: delete the claim`,
    );
  // The mark stays until this has succeeded, because without it the next upgrade would skip the hook.
  await retry(() => recommission(Math.min(leavingFrom, live)));
  if (count >= live) return mark({ [marks.leaving]: null });
  if (all.some(({ name }) => ordinalOf(name) >= count)) await retry(async () => checkRoom(await members()));
  await mark({ [marks.leaving]: `${count}` });
  await emptyLeavingNodes();
  await mark({ [marks.empty]: `${count}` });
}

async function prepare() {
  const set = await retry(() => statefulSet(clusterName()));
  const volumes = await retry(volumeOrdinals);
  const needed = Math.max(...volumes) + 1;
  if (set !== undefined) checkValues(set);
  if (set !== undefined && set.spec.replicas > 0) await scale(set, volumes);
  else if (needed > count)
    throw new Error(
      `the volumes of ${needed} nodes exist: start with replicaCount=${needed}, and lower it afterwards`,
    );
}

process.on("SIGTERM", () => process.exit(1));
await prepare().then(
  () => log(`the cluster is prepared for replicaCount=${count}`),
  (error) => {
    log(`rejected: ${messageOf(error)}`);
    process.exitCode = 1;
  },
);
