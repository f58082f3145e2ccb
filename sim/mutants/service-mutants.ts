import { decodeToken, encodeToken } from "#router/routing";
import type { NodeProcess } from "../cluster/assembly.ts";
import { noCalls } from "../plan.ts";
import {
  all,
  using,
  withIdleLeadersPaused,
  withLaggingFollowers,
  withLostResponses,
} from "./biased-plans.ts";
import type { Mutant } from "./mutant.ts";

/** Derives a replica's staleness from the last heartbeat of its presumed leader's node. */
function usesNodeHeartbeats({ host }: NodeProcess): void {
  const stalenessMs = host.stalenessMs.bind(host);
  host.stalenessMs = (group) => {
    const leader = host.view(group)?.leaderNode;
    return leader === undefined || host.suspected(leader) ? stalenessMs(group) : heartbeatMs;
  };
}

const heartbeatMs = 100;

/** Takes a leader's quiescence for proof that it still leads. */
function readsAloneWhileQuiesced({ host }: NodeProcess): void {
  const read = host.read.bind(host);
  host.read = (group, options, done) => {
    const view = host.view(group);
    if (view?.role === "leader" && view.quiesced) done({ kind: "ready" });
    else read(group, options, done);
  };
}

/** Issues watch tokens that claim the progress of the most advanced shard for all shards. */
function skipsShards({ router }: NodeProcess): void {
  const watch = router.watch.bind(router);
  router.watch = (intent, listener) =>
    watch(intent, {
      started: (begun) => listener.started(begun),
      ended: (code, detail) => listener.ended(code, detail),
      event: (event, token) => listener.event(event, withoutShardPositions(token)),
    });
}

function withoutShardPositions(token: string): string {
  const content = decodeToken(token);
  if (content === undefined || content.iterator !== undefined) return token;
  const { floor, shardPositions } = content.position;
  return encodeToken(content.selection, {
    ...content,
    position: { floor: Math.max(floor, ...shardPositions.values()), shardPositions: new Map() },
  });
}

/** Reports every failed write as `not_applied`, even if one of its attempts got no response. */
function deniesUnknownOutcomes({ router }: NodeProcess): void {
  const execute = router.execute.bind(router);
  router.execute = (intent, done) =>
    execute(intent, (result) =>
      done(result.kind === "failed" ? { ...result, outcome: "not_applied" } : result),
    );
}

export const serviceMutants: readonly Mutant[] = [
  {
    name: "timeout-reported-as-not-applied",
    about: "R24: a write whose response was lost is reported as not applied",
    plan: all(withLostResponses, using({ callTimeoutMs: 100, thinkMsMax: 100, keys: 24, faultMs: 500 })),
    node: deniesUnknownOutcomes,
  },
  {
    name: "staleness-from-node-heartbeats",
    about: "R19: staleness is derived from node heartbeats instead of the group's confirmations",
    plan: all(withLaggingFollowers, using({ mix: { ...noCalls, put: 1, staleGet: 2 } })),
    node: usesNodeHeartbeats,
  },
  {
    name: "quiesced-leader-reads-alone",
    about: "R18, R20: a quiesced leader serves a read without confirming it with a follower",
    plan: withIdleLeadersPaused,
    node: readsAloneWhileQuiesced,
  },
  {
    name: "token-that-skips-a-shard",
    about: "R27: a watch resumes after the most advanced shard and misses the others' changes",
    stalls: "watchers receive every change",
    plan: using({ watchers: 8, shards: 4, keys: 24, clients: 6, faultMs: 2000 }),
    node: skipsShards,
  },
];
