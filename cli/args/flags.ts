/**
 * The flags of all commands, in one place so that a name has one meaning.
 * @module
 */

import type { HostPort, Partition } from "#node/config";
import {
  addressSetting,
  bracketHint,
  bytesSetting,
  canonicalIpv6,
  choiceSetting,
  durationSetting,
  historySetting,
  integerSetting,
  labelsSetting,
  listSetting,
  type Setting,
  sizeLimitSetting,
  switchSetting,
  type TimeArgument,
  textSetting,
  timeSetting,
} from "./setting.ts";

/** A copy of the rule in `#proto`, which takes longer to load than `kvorum get` takes to run. */
const namePattern = /^[a-z0-9][a-z0-9_-]{0,62}$/;

function nameProblem(text: string): string | undefined {
  return namePattern.test(text)
    ? undefined
    : `expected a name of at most 63 characters from [a-z0-9_-], got ${JSON.stringify(text)}`;
}

function urlProblem(schemes: readonly string[]): (text: string) => string | undefined {
  return (text) => {
    const scheme = URL.canParse(text) ? new URL(text).protocol : "";
    return schemes.includes(scheme)
      ? undefined
      : `expected a URL (${schemes.join("//, ")}//), got ${JSON.stringify(text)}${bracketHint(text)}`;
  };
}

/** The message never repeats the input, which may contain a password. */
function natsProblem(text: string): string | undefined {
  if (text.includes("@"))
    return "do not put a login in a URL, where other users can read it: use --nats-user and --nats-password-file";
  const isServer = /^(?:nats|tls):\/\/[^/]/.test(text) && URL.canParse(text);
  return isServer
    ? undefined
    : `expected URLs of the form nats://HOST:PORT or tls://HOST:PORT${bracketHint(text)}`;
}

const partitions = ["hash", "range"] as const;
const partitionNamed = {
  flag: "partition",
  value: "KIND",
  help: "how keys are distributed over shards: hash or range (default: range, or hash with --shards)",
};

// All commands

export const config: Setting<string> = textSetting({
  flag: "config",
  value: "FILE",
  help: "JSON file of settings; its keys are the flag names, with _ for -",
});

// Data and admin commands

const urls = listSetting(
  {
    flag: "url",
    value: "URL",
    help: "address of a node or router; several, separated by commas, are tried in order (default http://127.0.0.1:7401)",
  },
  urlProblem(["http:", "https:"]),
);
/** Also accepts `HOST:PORT`, like the TypeScript client. */
export const url: Setting<readonly string[]> = {
  ...urls,
  parse: (texts) =>
    urls.parse(texts.map((text) => text.replace(/(?<=(?:^|,)\s*)(?=[^,\s])(?!\w+:\/\/)/g, "http://"))),
};
export const token: Setting<string> = textSetting({
  flag: "token",
  value: "TOKEN",
  help: "bearer token; prefer KVORUM_TOKEN, which other users cannot see",
  mayBeEmpty: true,
});
export const tlsCa: Setting<string> = textSetting({
  flag: "tls-ca",
  value: "FILE",
  help: "CA certificates to trust for https:// URLs (PEM; default: those of Node.js)",
});
export const timeout: Setting<number> = durationSetting({
  flag: "timeout",
  value: "TIME",
  help: "time limit, including retries on all URLs (default 5s per request, and 1m per page of a long command)",
});
export const json: Setting<boolean> = switchSetting({
  flag: "json",
  help: "print JSON; lists have one object per line",
});
export const file: Setting<string> = textSetting({
  flag: "file",
  value: "FILE",
  help: "read from FILE instead of stdin",
});
export const stream: Setting<boolean> = switchSetting({
  flag: "stream",
  help: "write while reading, instead of buffering the input in TMPDIR and checking all of it first",
});
export const ttl: Setting<number> = durationSetting({
  flag: "ttl",
  value: "TIME",
  help: "expire the key after TIME, such as 30s or 1h",
});
export const lease: Setting<string> = textSetting({
  flag: "lease",
  value: "ID",
  help: "attach the key to a lease, whose end deletes it",
});
export const leaseTtl: Setting<number> = durationSetting({
  flag: "ttl",
  value: "TIME",
  help: "grant: end the lease after TIME without a renewal; at least 1s",
});
export const ifRevision: Setting<number> = integerSetting(
  {
    flag: "if-revision",
    value: "REV",
    help: "write only if the key is at revision REV (0: only if it is absent)",
  },
  0,
  Number.MAX_SAFE_INTEGER,
);
export const ifAbsent: Setting<boolean> = switchSetting({
  flag: "if-absent",
  help: "write only if the key is absent",
});
export const contentType: Setting<string> = textSetting({
  flag: "content-type",
  value: "TYPE",
  help: "media type to store with the value (default application/octet-stream)",
});
export const idempotencyId: Setting<string> = textSetting(
  {
    flag: "id",
    value: "ID",
    help: "idempotency key: repeating the command with the same ID has no further effect",
  },
  (text) => (/^[\x21-\x7e]{1,128}$/.test(text) ? undefined : "expected 1 to 128 visible ASCII characters"),
);
export const consistency: Setting<"linearizable" | "leader" | "stale"> = choiceSetting(
  {
    flag: "consistency",
    value: "LEVEL",
    help: "read consistency: linearizable, leader or stale (default linearizable)",
  },
  ["linearizable", "leader", "stale"],
);
export const maxStaleness: Setting<number> = durationSetting({
  flag: "max-staleness",
  value: "TIME",
  help: "read from any replica that lags by at most TIME",
});
export const minRevision: Setting<number> = integerSetting(
  { flag: "min-revision", value: "REV", help: "read from any replica that has applied revision REV" },
  0,
  Number.MAX_SAFE_INTEGER,
);
export const snapshot: Setting<string> = textSetting({
  flag: "snapshot",
  value: "ID",
  help: "read the state at this snapshot, from kvorum snapshots create",
});
export const at: Setting<TimeArgument> = timeSetting({
  flag: "at",
  value: "TIME",
  help: "use the state at TIME: RFC 3339, a commit time, or a duration such as 10m for that long ago",
});
export const since: Setting<TimeArgument> = timeSetting({
  flag: "since",
  value: "TIME",
  help: "select the changes from TIME on: RFC 3339, a commit time, or a duration such as 10m for that long ago",
});
export const until: Setting<TimeArgument> = timeSetting({
  flag: "until",
  value: "TIME",
  help: "select the changes up to and including TIME (default: now)",
});
export const by: Setting<string> = textSetting({
  flag: "by",
  value: "NAME",
  help: "select the changes of this author",
});
export const action: Setting<string> = textSetting({
  flag: "action",
  value: "ID",
  help: "select the changes of this range delete, undo or restore",
});
export const undoType: Setting<"put" | "delete"> = choiceSetting(
  { flag: "type", value: "TYPE", help: "select the changes of this type: put or delete" },
  ["put", "delete"],
);
export const changeType: Setting<"put" | "delete" | "expire"> = choiceSetting(
  { flag: "type", value: "TYPE", help: "select the changes of this type: put, delete or expire" },
  ["put", "delete", "expire"],
);
export const changeOrder: Setting<"time" | "key"> = choiceSetting(
  {
    flag: "order",
    value: "ORDER",
    help: "time: newest first (default); key: key by key, which is faster for many changes",
  },
  ["time", "key"],
);
export const summary: Setting<boolean> = switchSetting({
  flag: "summary",
  help: "group the changes into bursts by author, action and type, and print how to undo each action",
});
export const snapshotTtl: Setting<number> = durationSetting({
  flag: "ttl",
  value: "TIME",
  help: "close the snapshot after TIME unless it is renewed (default 1m, at most 1h)",
});
export const consistent: Setting<boolean> = switchSetting({
  flag: "consistent",
  help: "back up all shards and keyspaces at one instant (the default)",
});
export const prefix: Setting<string> = textSetting({
  flag: "prefix",
  value: "PREFIX",
  help: "select the keys that start with PREFIX",
  mayBeEmpty: true,
});
export const all: Setting<boolean> = switchSetting({
  flag: "all",
  help: "delete every key of the keyspace; valid only on the command line",
});
export const start: Setting<string> = textSetting({
  flag: "start",
  value: "KEY",
  help: "start of the key range (inclusive)",
  mayBeEmpty: true,
});
export const end: Setting<string> = textSetting({
  flag: "end",
  value: "KEY",
  help: "end of the key range (exclusive)",
  mayBeEmpty: true,
});
export const limit: Setting<number> = integerSetting(
  { flag: "limit", value: "N", help: "print at most N keys (default: all)" },
  1,
  Number.MAX_SAFE_INTEGER,
);
export const changeLimit: Setting<number> = {
  ...limit,
  help: "print at most N changes (default: all); with --summary, N actions and N other bursts (default 20)",
};
export const reverse: Setting<boolean> = switchSetting({
  flag: "reverse",
  help: "scan in descending order",
});
export const delimiter: Setting<string> = textSetting({
  flag: "delimiter",
  value: "TEXT",
  help: "list one level: print keys that contain TEXT after the prefix as one line, their common prefix",
});
export const keysOnly: Setting<boolean> = switchSetting({
  flag: "keys-only",
  help: "print keys without their values",
});
export const initial: Setting<boolean> = switchSetting({
  flag: "initial",
  help: "first report each existing key as a put",
});
export const order: Setting<string> = choiceSetting(
  { flag: "order", value: "ORDER", help: "commit reports whole transactions, in commit order across shards" },
  ["commit"],
);

// Benchmarks

export const workload: Setting<string> = choiceSetting(
  {
    flag: "workload",
    value: "NAME",
    help: "YCSB workload a to f, or put or get for one operation on uniformly chosen keys (default a: half reads, half writes)",
  },
  ["a", "b", "c", "d", "e", "f", "put", "get"],
);
export const clients: Setting<number> = integerSetting(
  {
    flag: "clients",
    value: "N",
    help: "number of concurrent clients, each with one request in flight (default 64)",
  },
  1,
  10_000,
);
export const seconds: Setting<number> = integerSetting(
  { flag: "seconds", value: "N", help: "duration of the measurement in seconds (default 10)" },
  1,
  86_400,
);
export const valueBytes: Setting<number> = integerSetting(
  { flag: "value-bytes", value: "N", help: "size of each value in bytes (default 128)" },
  1,
  65_536,
);

// Cluster changes

export const dryRun: Setting<boolean> = switchSetting({
  flag: "dry-run",
  help: "show the plan without changing anything",
});
export const plan: Setting<string> = textSetting({
  flag: "plan",
  value: "ID",
  help: "apply the plan with this ID from a dry run; fails if the cluster has changed since",
});
export const survey: Setting<boolean> = switchSetting({
  flag: "survey",
  help: "print a summary of the data directory, for planning the recovery on another host",
});
export const force: Setting<boolean> = switchSetting({
  flag: "force",
  help: "remove the node even if it is down; its replicas count as missing until they are replaced",
});
export const wait: Setting<boolean> = switchSetting({
  flag: "wait",
  help: "show progress and wait until the operation finishes (default)",
});
export const drainFor: Setting<number> = durationSetting({
  flag: "for",
  value: "TIME",
  help: "do not replace the node's replicas if it goes down within TIME",
});
export const from: Setting<string> = textSetting(
  { flag: "from", value: "NODE", help: "node to move the replica from" },
  nameProblem,
);
export const to: Setting<string> = textSetting(
  { flag: "to", value: "NODE", help: "node to move the replica or the leadership to" },
  nameProblem,
);
export const mergeWith: Setting<number> = integerSetting(
  { flag: "with", value: "ID", help: "adjacent shard to merge into this one" },
  1,
  Number.MAX_SAFE_INTEGER,
);
export const splitAt: Setting<string> = textSetting({
  flag: "at",
  value: "KEY",
  help: "split at KEY (default: the midpoint by size)",
});
export const ways: Setting<number> = integerSetting(
  { flag: "ways", value: "N", help: "split into N shards of similar size (default 2)" },
  2,
  64,
);
export const weight: Setting<string> = textSetting(
  { flag: "weight", value: "W", help: "the node's relative share of replicas; nodes start with 1" },
  (text) =>
    Number(text) > 0 && Number(text) <= 1_000
      ? undefined
      : `expected a number above 0 and at most 1000, got ${JSON.stringify(text)}`,
);
export const keyspace: Setting<string> = textSetting(
  {
    flag: "keyspace",
    value: "NAME",
    help: 'keyspace to use (default: "default"; shards covers all keyspaces, and so do backup and restore without the flag)',
  },
  nameProblem,
);
export const keyspacePartition: Setting<Partition> = choiceSetting(
  {
    ...partitionNamed,
    help: "how keys are distributed over shards: hash or range (default: that of the default keyspace; hash with --slots, and with --shards unless the cluster was created with --partition range)",
  },
  partitions,
);
export const keyspaceShards: Setting<number> = integerSetting(
  {
    flag: "shards",
    value: "N",
    help: "initial number of shards (default: the cluster's --shards, or else 16; 1 for a range keyspace)",
  },
  1,
  65_536,
);
export const keyspaceReplicas: Setting<number> = choiceSetting(
  {
    flag: "replicas",
    value: "N",
    help: "replicas per shard: 1, 3 or 5 (default: the cluster's setting)",
  },
  [1, 3, 5],
);
export const keyspaceTier: Setting<"warm" | "cold" | "auto"> = choiceSetting(
  {
    flag: "tier",
    value: "TIER",
    help: "the nodes that hold the keyspace: warm, cold, or auto by each shard's use (default warm)",
  },
  ["warm", "cold", "auto"],
);
export const keyspaceHistory: Setting<number> = historySetting(
  "how long old versions of keys are kept, such as 24h, or off; shortening it needs --yes (default: that of the default keyspace; off in a cluster of --no-prefer-history)",
);
export const keyspaceMaxBytes: Setting<number> = sizeLimitSetting({
  flag: "max-bytes",
  value: "SIZE",
  help: "reject writes that add data once the keyspace has this size, such as 10GiB, or off (default off)",
});
export const slots: Setting<number> = integerSetting(
  {
    flag: "slots",
    value: "N",
    help: "number of slots of a hash keyspace: a power of two that cannot be changed later",
  },
  1,
  65_536,
);
export const yes: Setting<boolean> = switchSetting({
  flag: "yes",
  help: "confirm that data is deleted",
});
export const into: Setting<string> = textSetting(
  { flag: "into", value: "NAME", help: "restore one keyspace under this name, and create it if necessary" },
  nameProblem,
);
export const overwrite: Setting<boolean> = switchSetting({
  flag: "overwrite",
  help: "replace the keys that differ from the source, and delete those that it lacks",
});
export const purge: Setting<boolean> = switchSetting({
  flag: "purge",
  help: "also erase the keys' old versions, so that no undo can restore them; needs an admin token",
});
export const onNode: Setting<string> = textSetting(
  { flag: "node", value: "NODE", help: "list only the shards with a replica on NODE" },
  nameProblem,
);
export const shardState: Setting<string> = choiceSetting(
  {
    flag: "state",
    value: "STATE",
    help: "list only the shards in STATE: healthy, under_replicated or leaderless",
  },
  ["healthy", "under_replicated", "leaderless"],
);
export const operationState: Setting<string> = choiceSetting(
  {
    flag: "state",
    value: "STATE",
    help: "list only the operations in STATE: running, done, failed or cancelled",
  },
  ["running", "done", "failed", "cancelled"],
);

// Nodes and routers

export const name: Setting<string> = textSetting(
  { flag: "name", value: "NAME", help: "name of the node" },
  nameProblem,
);
export const nodeId: Setting<number> = integerSetting(
  {
    flag: "node-id",
    value: "N",
    help: "node ID that the NATS login is restricted to (default: the next free ID)",
  },
  1,
  999_999,
);
export const routerName: Setting<string> = textSetting(
  {
    flag: "name",
    value: "NAME",
    help: "unique name of the router; needed if the NATS login is restricted to one name",
  },
  nameProblem,
);
export const cluster: Setting<string> = textSetting(
  { flag: "cluster", value: "NAME", help: "name of the cluster" },
  nameProblem,
);
export const nats: Setting<readonly string[]> = listSetting(
  {
    flag: "nats",
    value: "URL",
    help: "URLs of all NATS servers, separated by commas; tls:// requires encryption",
  },
  natsProblem,
);
export const natsPrefer: Setting<readonly string[]> = listSetting(
  {
    flag: "nats-prefer",
    value: "SERVER",
    help: "NATS servers to use whenever they work, the best first: URLs of --nats, or labels such as zone=a in a server's name",
  },
  (text) => (/^[\w./-]+=[^\s=@]+$/.test(text) ? undefined : natsProblem(text)),
);
export const natsUser: Setting<string> = textSetting({
  flag: "nats-user",
  value: "NAME",
  help: "log in to NATS as NAME; requires --nats-password-file",
});
export const natsPasswordFile: Setting<string> = textSetting({
  flag: "nats-password-file",
  value: "FILE",
  help: "file with the password for --nats-user",
});
export const natsTokenFile: Setting<string> = textSetting({
  flag: "nats-token-file",
  value: "FILE",
  help: "log in to NATS with the token in FILE",
});
export const natsNkeyFile: Setting<string> = textSetting({
  flag: "nats-nkey-file",
  value: "FILE",
  help: "log in to NATS with the NKey seed in FILE",
});
export const natsCredentialsFile: Setting<string> = textSetting({
  flag: "nats-credentials-file",
  value: "FILE",
  help: "log in to NATS with a credentials file created by nsc",
});
export const natsCa: Setting<string> = textSetting({
  flag: "nats-tls-ca",
  value: "FILE",
  help: "CA certificates to trust for NATS servers (PEM; default: those of Node.js)",
});
export const natsTlsFirst: Setting<boolean> = switchSetting({
  flag: "nats-tls-first",
  help: "start TLS before the greeting of NATS, for servers with handshake_first",
});
export const natsCert: Setting<string> = textSetting({
  flag: "nats-tls-cert",
  value: "FILE",
  help: "client certificate for NATS (PEM); requires --nats-tls-key",
});
export const natsKey: Setting<string> = textSetting({
  flag: "nats-tls-key",
  value: "FILE",
  help: "private key for --nats-tls-cert (PEM)",
});
export const natsClient: Setting<readonly string[]> = listSetting({
  flag: "client",
  value: "HOST=WHO",
  help: "also admit a host that runs no nats-server; WHO is its node ID or router name (repeatable)",
});
export const nodeData: Setting<string> = textSetting({
  flag: "data",
  value: "DIR",
  help: "data directory of the node",
});
export const http: Setting<HostPort> = addressSetting({
  flag: "http",
  value: "HOST:PORT",
  help: "address to serve HTTP on",
});
export const advertise: Setting<string> = textSetting(
  {
    flag: "advertise",
    value: "HOST",
    help: "name or IP address at which others reach this node's HTTP port (default: the host of --http)",
  },
  (text) =>
    /^\w[\w.-]{0,252}$/.test(text) || canonicalIpv6(text) !== undefined
      ? undefined
      : `expected a host name or an IP address, without a port or brackets, got ${JSON.stringify(text)}`,
);
export const undrain: Setting<boolean> = switchSetting({
  flag: "undrain",
  help: "if the node is drained when it starts, end the drain; for supervisors that drain a node before they stop it",
});
export const raiseReplicas: Setting<boolean> = switchSetting({
  flag: "raise-replicas",
  help: "if the cluster has one replica of each key, raise that to three after three hosts are up; a node does this once",
});
export const checkConfig: Setting<boolean> = switchSetting({
  flag: "check-config",
  help: "check the settings, the token file and the files of --tls-cert and --tls-key, and exit without starting",
});
export const permanentExitCode: Setting<number> = integerSetting(
  {
    flag: "permanent-exit-code",
    value: "CODE",
    help: "exit code of a server or a follower after an error that only an operator can correct: 7 to 125",
  },
  // The lower codes also stand for transient errors, and shells use the higher ones.
  7,
  125,
);
export const redis: Setting<HostPort> = addressSetting({
  flag: "redis",
  value: "HOST:PORT",
  help: "address to serve the Redis protocol on",
});
export const redisScripts: Setting<"on" | "off"> = choiceSetting(
  {
    flag: "redis-scripts",
    value: "MODE",
    help: "on or off: whether the Redis listener runs Lua scripts (default on)",
  },
  ["on", "off"],
);
export const labels: Setting<Readonly<Record<string, string>>> = labelsSetting({
  flag: "labels",
  value: "K=V",
  help: "location of the node, such as zone=a,host=h1; replicas are spread over zones and hosts",
});
export const bootstrap: Setting<boolean> = switchSetting({
  flag: "bootstrap",
  help: "create a new cluster; use it once, on the first node only",
});
export const bootstrapExpect: Setting<number> = integerSetting(
  {
    flag: "bootstrap-expect",
    value: "N",
    help: "create the cluster once N nodes (with kvorum host: N hosts) have started, unless it exists; safe on every node and at every start",
  },
  1,
  99,
);
export const shards: Setting<number> = integerSetting(
  {
    flag: "shards",
    value: "N",
    help: "first shards of the default keyspace of a new cluster, by hash unless --partition is range (default: one range shard; 16 with --partition)",
  },
  1,
  65_536,
);
export const replicas: Setting<number> = choiceSetting(
  { flag: "replicas", value: "N", help: "replicas per shard in a new cluster: 1, 3 or 5 (default 3)" },
  [1, 3, 5],
);
export const bootstrapHistory: Setting<number> = historySetting(
  "how long the keyspaces of a new cluster keep old versions of keys, or off (default 24h)",
);
export const partition: Setting<Partition> = choiceSetting(partitionNamed, partitions);
export const preferRange: Setting<boolean> = switchSetting({
  flag: "prefer-range",
  help: "without --shards and --partition, give a new cluster one range shard, and not 16 hash shards (default)",
});
export const preferHistory: Setting<boolean> = switchSetting({
  flag: "prefer-history",
  help: "give a new cluster 24h of key history, or that of --history, and let its new keyspaces inherit it (default)",
});
export const startClosed: Setting<boolean> = switchSetting({
  flag: "start-closed",
  help: "keep a new cluster closed to clients until kvorum rebuild or kvorum open; no effect on an existing one",
});
/** The flags that describe a new cluster. */
export const creationSettings: readonly Setting<unknown>[] = [
  shards,
  replicas,
  partition,
  preferRange,
  bootstrapHistory,
  preferHistory,
  startClosed,
];
export const corsOrigin: Setting<readonly string[]> = listSetting(
  {
    flag: "cors-origin",
    value: "ORIGIN",
    help: "allow cross-origin requests from ORIGIN (repeatable; default: none)",
  },
  (text) =>
    URL.canParse(text) && new URL(text).origin === text
      ? undefined
      : `expected an origin such as https://example.org, got ${JSON.stringify(text)}`,
);
export const host: Setting<readonly string[]> = listSetting({
  flag: "host",
  value: "NAME",
  help: "also accept NAME in the Host header (repeatable)",
});
export const tokenFile: Setting<string> = textSetting({
  flag: "token-file",
  value: "FILE",
  help: "require bearer tokens; each line of FILE is TOKEN [NAME:]metrics|read|write|admin[@KEYSPACE] [PREFIX]",
});
export const tlsCert: Setting<string> = textSetting({
  flag: "tls-cert",
  value: "FILE",
  help: "certificate for HTTPS: the server's, or in client commands the client's (PEM); requires --tls-key",
});
export const tlsKey: Setting<string> = textSetting({
  flag: "tls-key",
  value: "FILE",
  help: "private key for --tls-cert (PEM)",
});
export const tlsClientCa: Setting<string> = textSetting({
  flag: "tls-client-ca",
  value: "FILE",
  help: "require client certificates signed by these CAs (PEM)",
});
export const watchCredentials: Setting<boolean> = switchSetting({
  flag: "watch-credentials",
  help: "load the token file and the certificates within seconds of a change, without SIGHUP",
});
export const compat: Setting<"seeds-strict"> = choiceSetting(
  {
    flag: "compat",
    value: "MODE",
    help: "seeds-strict: serve the legacy /key and /rastore APIs with their exact original responses, and add /get, /set and /status",
  },
  ["seeds-strict"],
);
export const consulHttp: Setting<HostPort> = addressSetting({
  flag: "consul-http",
  value: "HOST:PORT",
  help: 'address to serve the Consul KV API on, backed by the keyspace "consul" (in kvorum dev: on n1)',
});
export const consulDatacenter: Setting<string> = textSetting(
  {
    flag: "consul-datacenter",
    value: "NAME",
    help: "name of this cluster in the Consul API, which rejects requests for other data centres (default dc1)",
  },
  (name) => (/^[\w-]{1,64}$/.test(name) ? undefined : "expected 1 to 64 letters, digits, - or _"),
);
export const insecure: Setting<boolean> = switchSetting({
  flag: "insecure",
  help: "allow a non-loopback listener or NATS server without authentication; anyone who can connect has full access",
});
export const natsMaxPending: Setting<number> = bytesSetting(
  {
    flag: "nats-max-pending",
    value: "SIZE",
    help: "max_pending setting of the NATS servers (default 64MiB)",
  },
  2 ** 20,
);
/** As in storage, which the command line loads only to run a node. */
export const memoryBytesMin: number = 256 * 2 ** 20;
export const memory: Setting<number> = bytesSetting(
  {
    flag: "memory",
    value: "SIZE",
    help: "memory budget of each node, at least 256MiB (default: the container's limit or half of the host's memory, shared among its nodes)",
  },
  memoryBytesMin,
);
export const logPretty: Setting<boolean> = switchSetting({
  flag: "log-pretty",
  help: "write human-readable logs instead of JSON",
});
export const slowRequest: Setting<number> = durationSetting({
  flag: "slow-request",
  value: "DURATION",
  help: "log requests that take at least this long, and where their time went (default 500ms)",
});
export const logLevel: Setting<"debug" | "info" | "warn" | "error"> = choiceSetting(
  {
    flag: "log-level",
    value: "LEVEL",
    help: "lowest level to log: debug, info, warn or error (default info)",
  },
  ["debug", "info", "warn", "error"],
);

// A host with a node per core

export const hostName: Setting<string> = {
  ...name,
  help: "name of the host, unique in the cluster; its nodes are NAME-1, NAME-2 and so on",
};
/** The most nodes that `kvorum host` runs. */
export const hostNodesMax = 64;
export const hostNodes: Setting<number> = integerSetting(
  {
    flag: "nodes",
    value: "N",
    help: "number of node processes (default: as in the last run, or one per core)",
  },
  1,
  hostNodesMax,
);
export const hostData: Setting<string> = {
  ...nodeData,
  help: "directory for the data directories of the nodes",
};
export const hostHttp: Setting<HostPort> = {
  ...http,
  help: "HTTP address of the first node; on every listener, the other nodes use the following ports",
};
export const hostNodeId: Setting<number> = {
  ...nodeId,
  help: "first of the consecutive node IDs that the NATS login is restricted to (default: the next free IDs)",
};

// The dev cluster

export const devNodesMax = 64;
export const nodes: Setting<number> = integerSetting(
  { flag: "nodes", value: "N", help: "number of node processes (default 3)" },
  1,
  devNodesMax,
);
export const devReplicas: Setting<number> = choiceSetting(
  {
    flag: "replicas",
    value: "N",
    help: "replicas per shard: 1, 3 or 5 (default 3, or 1 with fewer than 3 nodes)",
  },
  [1, 3, 5],
);
export const httpPort: Setting<number> = integerSetting(
  {
    flag: "http-port",
    value: "PORT",
    help: "HTTP port of the first node; the others use the following ports (default 7401)",
  },
  1,
  65_535,
);
export const natsPort: Setting<number> = integerSetting(
  { flag: "nats-port", value: "PORT", help: "port of the cluster's nats-server (default 7422)" },
  1,
  65_535,
);
export const devData: Setting<string> = textSetting({
  flag: "data",
  value: "DIR",
  help: "data directory, kept between runs (default ./data)",
});
export const ephemeral: Setting<boolean> = switchSetting({
  flag: "ephemeral",
  help: "use a temporary data directory and delete it on exit",
});
export const fresh: Setting<boolean> = switchSetting({
  flag: "fresh",
  help: "delete the data of earlier runs before starting",
});
export const restart: Setting<boolean> = switchSetting({
  flag: "restart",
  help: "restart a node 2 s after it exits (default)",
});

/** The NATS connection of a node or router. */
export const natsSettings: readonly Setting<unknown>[] = [
  nats,
  natsPrefer,
  natsUser,
  natsPasswordFile,
  natsTokenFile,
  natsNkeyFile,
  natsCredentialsFile,
  natsCa,
  natsCert,
  natsKey,
  natsTlsFirst,
  natsMaxPending,
];
/** Flags that `kvorum dev` passes unchanged to all its nodes. */
export const serverSettings: readonly Setting<unknown>[] = [
  corsOrigin,
  host,
  tokenFile,
  watchCredentials,
  insecure,
  compat,
  consulDatacenter,
  redisScripts,
  slowRequest,
  logPretty,
  logLevel,
];
/** HTTPS on a node or router. */
export const tlsSettings: readonly Setting<unknown>[] = [tlsCert, tlsKey, tlsClientCa];
/** Listeners for compatibility APIs. In a dev cluster only n1 has them. */
export const listenerSettings: readonly Setting<HostPort>[] = [consulHttp, redis];
/** Flags of every command that calls a cluster over HTTP. */
export const clientSettings: readonly Setting<unknown>[] = [
  url,
  token,
  tlsCa,
  tlsCert,
  tlsKey,
  timeout,
  json,
  config,
];
/** Flags of the data commands. */
export const dataSettings: readonly Setting<unknown>[] = [keyspace, ...clientSettings];
/** Flags of the commands that read keys. */
export const readSettings: readonly Setting<unknown>[] = [
  consistency,
  maxStaleness,
  minRevision,
  snapshot,
  at,
];

/** Flags of `kvorum snapshots`. */
export const snapshotActionSettings: readonly Setting<unknown>[] = [prefix, start, end, snapshotTtl];

/** Flags of `kvorum nodes`. */
export const nodeActionSettings: readonly Setting<unknown>[] = [
  drainFor,
  dryRun,
  plan,
  force,
  labels,
  weight,
  wait,
];
/** Flags of `kvorum shards`. */
export const shardActionSettings: readonly Setting<unknown>[] = [
  splitAt,
  ways,
  mergeWith,
  from,
  to,
  dryRun,
  wait,
  keyspace,
  onNode,
  shardState,
];
export const keyspaceActionSettings: readonly Setting<unknown>[] = [
  keyspacePartition,
  keyspaceShards,
  slots,
  keyspaceReplicas,
  keyspaceTier,
  keyspaceHistory,
  keyspaceMaxBytes,
  yes,
  wait,
];
