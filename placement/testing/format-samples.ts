import {
  type JoinReply,
  type JoinRequest,
  type NodeReport,
  type Order,
  type RegisterReply,
  type ReportReply,
  routeTableCodec,
  type Settings,
} from "#proto";
import type { Command } from "../state/commands.ts";
import type { Step } from "../state/records.ts";
import type { Tables } from "../state/tables.ts";

/**
 * A sample of every message, command and row, with and without its optional fields. `formats.jsonl` holds
 * their bytes. Neighbouring fields have different values, so that swapping two fields changes the bytes.
 * @module
 */

const boundaries = [Uint8Array.of(0, 32), Uint8Array.of(0, 48)];
const expected = { version: 6, confVersion: 2 };
const replicas = [{ replicaId: 9, nodeId: 2, role: "voter" }] as const;
const shard = {
  id: 4,
  keyspace: 1,
  start: Uint8Array.of(0, 16),
  end: new Uint8Array(0),
  epoch: expected,
  replicas,
};
const keyspace = { id: 1, name: "default", partition: "hash", slots: 256, replicas: 3 } as const;
const frozen = { operation: 5, target: 2, index: 20, term: 6, clockMicros: 99 };
const children = [{ id: 5, replicas: [{ parent: 9, child: 10 }] }];
const build = { http: "h:1", labels: { zone: "a" }, version: "1.2.3", supports: 2 };
const routes = { term: 2, sequence: 9 };
// One setting only, so that adding a setting does not change these bytes. Decoding fills in the defaults.
const settings = { version: 3, values: { replicas: 5 } as Settings };
const context = { expectedConfVersion: 2, replicas: [{ replicaId: 12, nodeId: 5 }] };

const peers = [{ replicaId: 2, lag: 5, active: true, state: "Probe" }] as const;
const load = { bytes: 10, keys: 2, writesPerSecond: 1.5, readsPerSecond: 7 };
const rates = { version: 6, writesPerSecond: 1.5, readsPerSecond: 7, sustainedPerSecond: 0.5 };
const lead = { descriptor: shard, peers, ...load, rooted: false };
const splitHint = { by: "load", ways: 3, version: 6, boundaries, blocked: "why" } as const;
const replica = { group: 4, replicaId: 9, term: 6, state: "leader", confVersion: 2 } as const;
const disk = { diskFreeBytes: 1e9, diskTotalBytes: 2e9, bytes: 3, fsyncP99Ms: 0.5 };
const head = { sequence: 8, baseTerm: 7, baseSequence: 6, wallMicros: 1.7e15, routes, settingsVersion: 4 };
const report = { ...head, ...disk, absent: [3], replicas: [], removed: [8] };

export const nodeReports: readonly NodeReport[] = [
  report,
  {
    ...report,
    info: { name: "n2", ...build, pid: 7, startedAtMs: 5 },
    ailment: "low_space",
    replicas: [
      { ...replica, state: "leaderless" },
      { ...replica, lead, load: rates },
      { ...replica, load: { ...rates, splitHint } },
      { ...replica, lead: { ...lead, splitHint, frozen: { ...frozen, everywhere: true }, rooted: true } },
    ],
  },
  {
    ...report,
    cachedBytes: 77,
    replicas: [{ ...replica, load: { ...rates, missesPerSecond: 2.5, unused: 3 } }],
  },
  {
    ...report,
    garbageBytes: 5,
    diskId: "d",
    idempotency: { checked: 3, shortened: 2, windowMs: 1 },
    replicas: [
      {
        ...replica,
        lead: {
          ...lead,
          history: {
            sinceMicros: 3,
            buckets: [{ untilMicros: 4, bytes: 5 }],
            recent: { untilMicros: 4, bytes: 2 },
            limitedBy: "budget",
          },
          shape: {
            isHalfFull: true,
            boundary: Uint8Array.of(6),
            head: { boundary: Uint8Array.of(7), bytes: 8, endsGroup: true },
            largestKey: Uint8Array.of(9),
          },
        },
      },
    ],
  },
  {
    ...report,
    cpu: { cores: 0.25, capacityCores: 0.5, isContended: true },
    slowness: { roundTripMs: 200, peersRoundTripMs: 3 },
    replicas: [
      {
        ...replica,
        load: { ...rates, cpu: { leaderCores: 0.5, applyCores: 0.25, readCores: 1 }, unusedText: "i" },
      },
    ],
  },
  {
    ...report,
    replicas: [
      {
        ...replica,
        load: { ...rates, unusedText: "nearly all of the load is on one key", indivisible: "one_key" },
      },
    ],
  },
];

const orders: readonly Order[] = [
  { kind: "create", shard, keyspace, replicaId: 9, index: 10, term: 5, campaign: true },
  { kind: "transfer", group: 4, to: 9 },
  { kind: "conf", group: 4, change: { changes: [{ kind: "learner", id: 12 }], joint: false, context } },
  { kind: "suggest", group: 4, by: "load", ways: 3, partition: "hash", slots: 256 },
  {
    kind: "split",
    group: 4,
    split: { expected, partition: "range", boundaries: [Uint8Array.of(7)], children },
  },
  { kind: "merge", group: 4, step: { kind: "freeze", operation: 5, target: 2, expected } },
  { kind: "destroy", group: 4, replicaId: 9, reason: "r" },
  { kind: "destroy", group: 4, replicaId: 9, reason: "r", into: { group: 2, version: 7 } },
];
const standing = { membership: "draining", clockBad: true } as const;
const accepted = { kind: "ok", term: 7, wantFull: false, standing, clusterVersion: 2 } as const;

export const reportReplies: readonly ReportReply[] = [
  { kind: "not_leader" },
  { kind: "not_leader", leader: 3 },
  { kind: "not_a_member", detail: "d" },
  { ...accepted, ask: [], members: [1], orders: [] },
  { ...accepted, settings, ask: [4], members: [1, 2, 3], orders },
  { ...accepted, ask: [], members: [1], orders: [], cold: true },
  { ...accepted, ask: [], members: [1], orders: [], wantTemperatures: true },
  { ...accepted, ask: [], members: [1], orders: [], mayWithdraw: true },
  { ...accepted, ask: [], members: [1], orders: [{ kind: "shorten", group: 4, sinceMicros: 9 }] },
];

export const registerReplies: readonly RegisterReply[] = [
  { kind: "ok", clusterVersion: 1 },
  { kind: "ok", settings, clusterVersion: 2 },
  { kind: "not_leader" },
  { kind: "not_leader", leader: 3 },
];

const terms = {
  expect: 3,
  shards: 4,
  replicas: 5,
  partition: "hash",
  version: "1.2.3",
  supports: 6,
} as const;
const founder = { name: "n1", nonce: "abc", http: "h:1", labels: {}, id: 7 };
const proposal = { secret: "s", wallMicros: 8, terms, founders: [founder] };

export const joinRequests: readonly JoinRequest[] = [
  { kind: "probe" },
  { kind: "router", supports: 5 },
  { kind: "node", nonce: "abc", name: "n1", ...build },
  { kind: "probe", poll: { round: "r", proposal, isClosing: true } },
  { kind: "probe", damage: { clusterId: "c", nodeId: 1, name: "n1", round: "r", reason: "d" } },
];

const nodes = [{ id: 1, name: "n1", http: "h:1" }];
const table = { clusterId: "c", version: routes, placementMembers: [1], nodes, keyspaces: [keyspace] };

export const joinReplies: readonly JoinReply[] = [
  { kind: "member", clusterId: "c" },
  { kind: "member", clusterId: "c", leader: 2 },
  { kind: "joined", clusterId: "c", nodeId: 5, members: [1], clusterVersion: 5 },
  { kind: "refused", clusterId: "c", detail: "d" },
  { kind: "router", clusterId: "c", members: [1, 2], settings, clusterVersion: 5 },
  {
    kind: "router",
    clusterId: "c",
    members: [],
    settings,
    clusterVersion: 5,
    unused: routeTableCodec.encode({ ...table, routes: [{ shard, leader: 2 }] }),
  },
  { kind: "waiting", clusterId: "c", detail: "d" },
  { kind: "candidate", round: "r", candidate: { ...founder, terms }, boundTo: "c" },
  { kind: "released", clusterId: "c", round: "r", replicaIdMin: 9, clusterVersion: 8 },
];

const steps: readonly Step[] = [
  { kind: "turn" },
  { kind: "transfer", to: -3 },
  { kind: "handOver", from: [9] },
  { kind: "conf", changes: [{ kind: "voter", id: -3 }], joint: true, added: [{ replicaId: -3, nodeId: 3 }] },
  { kind: "caughtUp", replicas: [-3] },
  { kind: "gone", replicas: [{ replicaId: 9, nodeId: 2 }] },
  { kind: "suggest", by: "size", ways: 3 },
  { kind: "split", expected, boundaries, children },
  { kind: "freeze" },
  { kind: "merge", expected, source: shard, frozen },
  { kind: "seal", version: 6 },
  { kind: "thaw", version: 7 },
];
const task = {
  action: "move",
  shard: 4,
  from: 1,
  to: 2,
  reason: "r",
  bytes: 5,
  state: "waiting",
  attempts: 3,
} as const;
const tasks = [task, { ...task, operation: 8, detail: "d" }];
const job = { kind: "drain", reason: "r", shards: [4], total: 6, tasks: [] } as const;
const fullJob = { ...job, node: 2, tasks, plan: "p" };
const operation = { kind: "merge", group: 4, reason: "r", steps: [] } as const;
const details = { steps, move: { from: 1, to: 2, bytes: 5 }, job: 7, background: true, target: 3 } as const;
const layout = {
  partition: "range",
  slots: 0,
  replicas: 3,
  bounds: boundaries,
  placements: [[1, 2]],
} as const;
const request = { key: "k", fingerprint: "f", status: 202, body: { operation: null } };

const audited = {
  key: "k",
  version: 2,
  type: "data",
  atMicros: 11,
  by: "ci",
  address: "::1",
  server: "n1",
  protocol: "http",
  operation: "undo",
  target: "t",
  outcome: "ok",
} as const;

const token = {
  id: 2,
  name: "ci",
  digest: Uint8Array.of(1),
  replaced: [],
  grants: [{ role: "admin" }],
  createdMicros: 11,
} as const;
const fullToken = {
  ...token,
  replaced: [{ digest: Uint8Array.of(2), untilMicros: 13 }],
  grants: [{ role: "read", keyspace: "k", prefix: "p/" }],
  rotatedMicros: 12,
  expiresMicros: 14,
  requestsPerS: 5,
  bytesPerS: 6,
} as const;

const archiveReport = {
  ...{ archive: "a", by: "b", location: "l", gaps: [], gapCount: 1, gapMs: 2, lagMs: 3 },
  ...{ isDamaged: false, isStopped: true },
};
const fullArchiveReport = {
  ...archiveReport,
  gaps: [{ from: 5, to: 6, reason: "r" }],
  keyspace: "k",
  restorable: { from: 4, to: 7 },
  checkAgeMs: 8,
  loss: { time: 9, detail: "d" },
  error: "e",
};

export const commands: readonly Command[] = [
  { name: "node.join", nonce: "abc", node: "n1", ...build },
  { name: "node.refresh", id: 3, ...build },
  { name: "node.liveness", id: 3, down: true },
  { name: "node.update", id: 3 },
  { name: "node.update", id: 3, labels: { zone: "a" }, weight: 0.5 },
  { name: "node.membership", id: 3, membership: "active", job },
  { name: "node.membership", id: 3, membership: "draining", untilMicros: 1.7e15, job: fullJob },
  { name: "node.delete", id: 3, force: true, reason: "r" },
  { name: "keyspace.create", keyspace: "k", ...layout, reason: "r" },
  { name: "keyspace.create", keyspace: "k", ...layout, reason: "r", ownReplicas: true },
  { name: "keyspace.delete", id: 3, total: 9, reason: "r" },
  { name: "shards.report", descriptors: [shard] },
  { name: "shards.born", ids: [4, 5] },
  { name: "shards.retire", ids: [4], reason: "r" },
  { name: "shards.split", id: 3 },
  { name: "shards.merge", id: 3 },
  { name: "cluster.raise", version: 2 },
  { name: "cluster.recovered", reason: "r" },
  { name: "cluster.recovered", reason: "r", shard: 4 },
  { name: "logs.compacted", count: 3, reason: "r" },
  { name: "logs.compacted", count: 3, reason: "r", shard: 4 },
  { name: "config.set", changes: { replicas: 5 } },
  { name: "operation.begin", ...operation },
  { name: "operation.begin", ...operation, move: { bytes: 5 } },
  { name: "operation.begin", ...operation, ...details, task: 0 },
  { name: "operation.split", id: 3, boundaries },
  { name: "operation.merge", id: 3, source: shard, frozen },
  { name: "operation.advance", id: 3, at: 2 },
  { name: "operation.end", id: 3, state: "failed", detail: "d" },
  { name: "job.begin", job: fullJob },
  { name: "job.extend", id: 3, tasks },
  { name: "job.task", id: 3, task: 1, state: "done", detail: "d" },
  { name: "job.end", id: 3, state: "cancelled", detail: "d" },
  { name: "once", ...request, command: { name: "job.begin", job } },
  { name: "keyspace.create", keyspace: "k", ...layout, reason: "r", tier: "cold" },
  { name: "keyspace.tier", id: 3, tier: "auto" },
  { name: "shards.tier", ids: [4, 5], tier: "cold", reason: "r" },
  { name: "shards.quiet", ids: [4, 5], quietMs: 9 },
  { name: "keyspace.create", keyspace: "k", ...layout, reason: "r", historyMs: 60_000 },
  { name: "keyspace.history", id: 3, keepMs: 60_000, tier: "cold" },
  { name: "cluster.standby", on: true },
  { name: "audit", entries: [audited, { ...audited, code: "c", count: 3, action: "a" }] },
  { name: "audit", entries: [audited], command: { name: "cluster.standby", on: true } },
  { name: "keyspace.create", keyspace: "k", ...layout, reason: "r", maxBytes: 4_096 },
  { name: "keyspace.limit", id: 3, maxBytes: 4_096, keepMs: 60_000, tier: "cold" },
  { name: "keyspace.full", id: 3, bytes: 5_000 },
  { name: "token.put", version: 2, change: "created", token },
  { name: "token.put", version: 3, change: "rotated", token: fullToken },
  { name: "token.revoke", token: "ci" },
  { name: "tokens.used", uses: [{ id: 2, atMicros: 11 }] },
  { name: "cluster.close", source: "a", replaces: "b" },
  { name: "cluster.open", source: "a", floorMicros: 11, force: true },
  { name: "tokens.import", version: 2, tokens: [token] },
  { name: "archive.report", report: archiveReport, baseServedMicros: 0 },
  { name: "archive.report", report: fullArchiveReport, baseServedMicros: 11 },
  { name: "archive.base", archive: "a" },
  { name: "archive.forget", archive: "a" },
  { name: "keyspace.size", size: { id: 3, bytes: 5, peakBytes: 9, shrunkMicros: 12, deletedBytes: 4 } },
  { name: "node.failed", id: 3, report: "b 1" },
];

const identity = { id: 3, name: "n3", nonce: "abc", joinedMicros: 11 };
const node = { ...identity, ...build, startLabels: {}, weight: 0.5, membership: "active" } as const;
const running = { id: 6, state: "running", startedMicros: 11 } as const;
const finished = { ...running, state: "failed", finishedMicros: 13, detail: "d" } as const;
const progress = { at: 1, stepStartedMicros: 12 };
const rollback = { state: "cancelled", detail: "e" } as const;
const spec = { shards: 16, replicas: 3, partition: "hash" } as const;

export const rows: Readonly<Record<string, (tables: Tables) => void>> = {
  cluster: (t) =>
    t.putCluster({ id: "c", name: "n", createdMicros: 11, version: 2, defaultKeyspace: spec, secret: "s" }),
  counters: (t) => t.putCounters({ node: 2, keyspace: 3, shard: 4, replica: 5, operation: 6 }),
  clock: (t) => t.putClock(1.7e15),
  settings: (t) => t.putSettings(settings.values, 3),
  standby: (t) => t.putStandby({ on: true, serial: 2 }),
  "standby, closed": (t) => t.putStandby({ on: false, serial: 0, isClosed: true, rebuildSource: "a" }),
  tokens: (t) => t.putTokensVersion(3),
  token: (t) => t.putToken({ token: fullToken, usedMicros: 15 }),
  "token, imported": (t) => t.putToken({ token, isImported: true }),
  archive: (t) => t.putArchive({ id: 2, reportedMicros: 11, report: archiveReport, baseRequestMicros: 12 }),
  own: (t) => t.putOwn(shard),
  node: (t) => t.putNode(node),
  "node, down": (t) => t.putNode({ ...node, downSinceMicros: 12, drainUntilMicros: 13 }),
  "node, failed": (t) => t.putNode({ ...node, failures: { count: 2, atMicros: 12, report: "b 1" } }),
  "node, deleted": (t) => t.deleteNode(node),
  keyspace: (t) => t.putKeyspace(keyspace),
  "keyspace, recovered": (t) => t.putKeyspace({ ...keyspace, ownReplicas: true, recoveredMicros: 12 }),
  "keyspace, auto": (t) => t.putKeyspace({ ...keyspace, tier: "auto" }),
  "keyspace, whole history": (t) =>
    t.putKeyspace({ ...keyspace, history: { keepMs: 60_000, serial: 11, createdMicros: 11 } }),
  "keyspace, claims": (t) => t.putKeyspace({ ...keyspace, claimsSinceMicros: 12 }),
  "shard, cold": (t) => t.putShard({ descriptor: shard, cold: true }),
  "shard, pinned": (t) => t.putShard({ descriptor: shard, isPinned: true }),
  "shard, for load": (t) => t.putShard({ descriptor: shard, isForLoad: true }),
  "shard, quiet": (t) => t.putShard({ descriptor: shard, quietMs: 9 }),
  shard: (t) => t.putShard({ descriptor: shard }),
  "shard, new": (t) =>
    t.putShard({ descriptor: shard, creation: { descriptor: { ...shard, id: 5 }, leader: 9 } }),
  "shard, retired": (t) => t.retireShard(4),
  "shard, merged": (t) => t.retireShard(4, { group: 2, version: 7 }),
  operation: (t) => t.putOperation({ ...operation, ...progress, ...running }),
  "operation, finished": (t) =>
    t.putOperation({ ...operation, ...details, ...progress, ...finished, rollback }),
  job: (t) => t.putJob({ ...job, ...running }),
  "job, split": (t) => t.putJob({ ...job, ...running, tasks: [{ ...task, action: "split", ways: 9 }] }),
  "job, part of a split": (t) =>
    t.putJob({ ...job, ...running, tasks: [{ ...task, part: { parent: 2, index: 1 } }] }),
  "job, for load": (t) => t.putJob({ ...job, ...running, trigger: "load" }),
  "job, finished": (t) => t.putJob({ ...fullJob, ...finished }),
  decisions: (t) => {
    t.putShard({ descriptor: shard });
    t.recordDecision(4, { atMicros: 11, kind: "split", reason: "r" });
  },
  "live size": (t) => t.putLiveSize({ id: 3, bytes: 5, peakBytes: 9, shrunkMicros: 12, deletedBytes: 4 }),
  audit: (t) => t.putAuditRow({ id: 5, storedMicros: 12, entry: audited }),
  once: (t) => t.putIdempotencyRow({ ...request, sequence: 2, atMicros: 11, value: 6 }),
};
