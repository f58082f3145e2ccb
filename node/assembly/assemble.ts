import { probeCluster, requestToJoin } from "#placement";
import { addressOf, buildTooOldError, isName, type NodeId } from "#proto";
import { defaultTiming } from "#raft/host";
import type { Cancel } from "#runtime";
import { JoinExchange } from "#transport";
import { firstClusterId } from "../identity/cluster-ids.ts";
import { type BootstrapSpec, type Member, readIdentity, writeIdentity } from "../identity/identity.ts";
import { leftBehindText } from "../identity/other-clusters.ts";
import { DirectoryFence } from "../lineage/fence.ts";
import { AssembledNode } from "./node.ts";
import { type AssembleOptions, supportedVersionOf } from "./options.ts";

export type AssembleResult =
  | { readonly ok: true; readonly node: AssembledNode }
  /** Why the node cannot start, as a message for the operator. */
  | { readonly ok: false; readonly rejection: string };

/**
 * Starts a node with the identity in its data directory. With an empty directory the node joins the cluster of that
 * name or, with `bootstrap`, creates it. `done` is called once.
 * @returns a function that cancels the start, if `done` has not been called yet
 */
export function assembleNode(options: AssembleOptions, done: (result: AssembleResult) => void): () => void {
  if (!isName(options.name)) return rejectNow(done, `invalid node name: ${options.name}`);
  if (!isName(options.cluster)) return rejectNow(done, `invalid cluster name: ${options.cluster}`);
  const identity = readIdentity(options.engine);
  if (identity !== undefined && identity.cluster !== options.cluster) {
    return rejectNow(
      done,
      `this is the data directory of cluster ${identity.cluster}, not ${options.cluster}`,
    );
  }
  if (identity !== undefined && identity.name !== options.name) {
    return rejectNow(done, `this is the data directory of node ${identity.name}, not ${options.name}`);
  }
  const { nodeId } = options;
  if (nodeId !== undefined && identity?.kind === "member" && identity.nodeId !== nodeId)
    return rejectNow(done, `this is the data directory of node ${identity.nodeId}, not ${nodeId}`);
  const tooOld = buildTooOldError(
    supportedVersionOf(options),
    identity?.kind === "member" ? identity.clusterVersion : 1,
  );
  if (tooOld !== undefined) return rejectNow(done, tooOld);
  if (identity?.kind === "member" && identity.leftBehindBy !== undefined)
    return rejectNow(done, leftBehindText(identity, identity.leftBehindBy));
  // R30: --bootstrap on a directory that holds a node does nothing.
  if (identity?.kind === "member") return startMember(options, identity, { members: [], isNew: false }, done);
  return new Enrollment(options, identity?.nonce, done).start();
}

/**
 * Runs the node after its fence has found no sign that the data directory is a copy or out of date (R1).
 * @param entry.isNew - this process created the identity, so no copy of the directory can exist yet
 */
function startMember(
  options: AssembleOptions,
  identity: Member,
  entry: { readonly members: readonly NodeId[]; readonly isNew: boolean },
  done: (result: AssembleResult) => void,
): Cancel {
  const fence = new DirectoryFence({ ...options, identity });
  const roundMs = (options.timing?.heartbeatMs ?? defaultTiming.heartbeatMs) / 2;
  let isStarted = false;
  fence.start(entry.isNew ? undefined : roundMs, (rejection) => {
    if (rejection !== undefined) return done({ ok: false, rejection });
    isStarted = true;
    done({ ok: true, node: new AssembledNode(options, identity, fence, entry.members) });
  });
  return () => {
    if (!isStarted) fence.kill();
  };
}

function rejectNow(done: (result: AssembleResult) => void, rejection: string): () => void {
  done({ ok: false, rejection });
  return () => {};
}

/** The ID of the node that bootstraps a cluster. */
const firstNodeId: NodeId = 1;
/** How long a bootstrapping node probes for a cluster of the same name before it creates one (R30). */
const probeMs = 1_000;
/** The timeout of one join request. The node logs each timeout and tries again. */
const joinTimeoutMs = 10_000;

/** Gives an empty data directory its identity, by joining or bootstrapping a cluster. */
class Enrollment {
  readonly #options: AssembleOptions;
  readonly #nonce: string;
  readonly #isNew: boolean;
  readonly #joins: JoinExchange;
  #cancel: Cancel = () => {};
  readonly #done: (result: AssembleResult) => void;

  constructor(options: AssembleOptions, nonce: string | undefined, done: (result: AssembleResult) => void) {
    const { logger, cluster, wire, random, bootstrap } = options;
    const randomAddress = `x${random.hex(8)}`;
    const nodeId = bootstrap === undefined ? options.nodeId : firstNodeId;
    const self = nodeId === undefined ? randomAddress : addressOf(nodeId);
    this.#options = options;
    this.#nonce = nonce ?? random.hex(16);
    this.#isNew = nonce === undefined;
    this.#joins = new JoinExchange({ clusterName: cluster, self, wire, logger });
    this.#done = done;
  }

  start(): () => void {
    if (this.#options.bootstrap === undefined) this.#join();
    else this.#bootstrap(this.#options.bootstrap);
    return () => this.#close();
  }

  #close(): void {
    this.#cancel();
    this.#joins.close();
  }

  #reject(rejection: string): void {
    this.#close();
    this.#done({ ok: false, rejection });
  }

  #bootstrap(spec: BootstrapSpec): void {
    const { cluster, name, clock } = this.#options;
    this.#cancel = probeCluster({ joins: this.#joins, clock }, probeMs, (clusterId) => {
      if (clusterId !== undefined) {
        return this.#reject(
          `cluster ${cluster} already exists (${clusterId}): start this node without --bootstrap to join it`,
        );
      }
      const id = {
        cluster,
        name,
        nonce: this.#nonce,
        clusterId: firstClusterId(this.#nonce),
        nodeId: firstNodeId,
      };
      this.#become(
        { kind: "member", ...id, clusterVersion: supportedVersionOf(this.#options), bootstrap: spec },
        [],
      );
    });
  }

  #join(): void {
    const { engine, name, cluster } = this.#options;
    if (!this.#isNew) return this.#sendJoin();
    // The nonce is durable before it is sent, so a node that crashes while joining retries with the same one.
    writeIdentity(engine, { kind: "joining", cluster, name, nonce: this.#nonce }, (error) => {
      if (error !== undefined) this.#reject(`the data directory cannot be written: ${error.message}`);
      else this.#sendJoin();
    });
  }

  #sendJoin(): void {
    const { name, cluster, http, labels, version, clock, logger } = this.#options;
    const supports = supportedVersionOf(this.#options);
    const request = { nonce: this.#nonce, name, http, labels, version, supports };
    this.#cancel = requestToJoin({ joins: this.#joins, clock }, request, joinTimeoutMs, (outcome) => {
      if (outcome.kind === "refused") return this.#reject(outcome.detail);
      if (outcome.kind === "joined") {
        const { clusterId, nodeId, members, clusterVersion } = outcome;
        const member = { kind: "member", cluster, name, nonce: this.#nonce, clusterId, nodeId } as const;
        // The node serves requests before its first report, and would reject what the cluster's version allows.
        return this.#become({ ...member, clusterVersion }, members);
      }
      const why = outcome.heard ? whyNotAdmitted(this.#options) : "no node of the cluster responds";
      logger.info({ cluster, why }, "still waiting to join the cluster");
      this.#sendJoin();
    });
  }

  #become(identity: Member, members: readonly NodeId[]): void {
    writeIdentity(this.#options.engine, identity, (error) => {
      if (error !== undefined) return this.#reject(`the data directory cannot be written: ${error.message}`);
      this.#close();
      this.#cancel = startMember(this.#options, identity, { members, isNew: this.#isNew }, this.#done);
    });
  }
}

function whyNotAdmitted({ nodeId }: AssembleOptions): string {
  const noLeader = "placement has no leader";
  return nodeId === undefined
    ? noLeader
    : `${noLeader}, or nodes with ids below ${nodeId} have not joined yet`;
}
