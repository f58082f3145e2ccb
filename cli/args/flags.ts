/** Every flag of every command, so that a name means one thing everywhere. @module */

import type { HostPort, Partition } from "#node/config";
import {
  addressSetting,
  bracketHint,
  bytesSetting,
  choiceSetting,
  durationSetting,
  integerSetting,
  labelsSetting,
  listSetting,
  numberChoiceSetting,
  type Setting,
  switchSetting,
  textSetting,
} from "./setting.ts";

/** The rule of `#proto`, which takes longer to load than a whole `kvorum get`. */
const namePattern = /^[a-z0-9][a-z0-9_-]{0,62}$/;

function nameProblem(text: string): string | undefined {
  return namePattern.test(text)
    ? undefined
    : `expected a name of [a-z0-9_-], 63 characters at most, got ${JSON.stringify(text)}`;
}

function urlProblem(schemes: readonly string[]): (text: string) => string | undefined {
  return (text) => {
    const scheme = URL.canParse(text) ? new URL(text).protocol : "";
    return schemes.includes(scheme)
      ? undefined
      : `expected a URL (${schemes.join("//, ")}//), got ${JSON.stringify(text)}${bracketHint(text)}`;
  };
}

/** Never says what was given: there may be a password in it. */
function natsProblem(text: string): string | undefined {
  if (text.includes("@"))
    return "a login does not belong in a URL, where others can read it: give --nats-user and --nats-password-file";
  const isServer = /^(?:nats|tls):\/\/[^/]/.test(text) && URL.canParse(text);
  return isServer ? undefined : `expected URLs as nats://HOST:PORT or tls://HOST:PORT${bracketHint(text)}`;
}

const partitions = ["hash", "range"] as const;
const partitionNamed = {
  flag: "partition",
  value: "KIND",
  help: "how keys spread over shards: hash or range (default hash)",
};

// All commands

export const config: Setting<string> = textSetting({
  flag: "config",
  value: "FILE",
  help: "JSON file of settings; keys are flags with _ for -",
});

// Data and admin commands

const urls = listSetting(
  {
    flag: "url",
    value: "URL",
    help: "where the cluster serves, several tried in turn (default http://127.0.0.1:7401)",
  },
  urlProblem(["http:", "https:"]),
);
/** `HOST:PORT` will do, as it does for the TypeScript client. */
export const url: Setting<readonly string[]> = {
  ...urls,
  parse: (texts) =>
    urls.parse(texts.map((text) => text.replace(/(?<=(?:^|,)\s*)(?=[^,\s])(?!\w+:\/\/)/g, "http://"))),
};
export const token: Setting<string> = textSetting({
  flag: "token",
  value: "TOKEN",
  help: "bearer token; rather set KVORUM_TOKEN",
});
export const tlsCa: Setting<string> = textSetting({
  flag: "tls-ca",
  value: "FILE",
  help: "who signed the certificates of https:// URLs (PEM; default: whom Node trusts)",
});
export const timeout: Setting<number> = durationSetting({
  flag: "timeout",
  value: "TIME",
  help: "how long it may take, over all URLs (default 5s a request)",
});
export const json: Setting<boolean> = switchSetting({
  flag: "json",
  help: "for scripts: JSON, lists a row a line",
});
export const file: Setting<string> = textSetting({
  flag: "file",
  value: "FILE",
  help: "read it from FILE, not from stdin",
});
export const stream: Setting<boolean> = switchSetting({
  flag: "stream",
  help: "write while reading, instead of buffering the input in TMPDIR and checking all of it first",
});
export const ttl: Setting<number> = durationSetting({
  flag: "ttl",
  value: "TIME",
  help: "the key expires after TIME",
});
export const ifRevision: Setting<number> = integerSetting(
  { flag: "if-revision", value: "REV", help: "only if the key is at revision REV (0: absent)" },
  0,
  Number.MAX_SAFE_INTEGER,
);
export const ifAbsent: Setting<boolean> = switchSetting({
  flag: "if-absent",
  help: "only if the key is absent",
});
export const contentType: Setting<string> = textSetting({
  flag: "content-type",
  value: "TYPE",
  help: "kept with the value (default application/octet-stream)",
});
export const idempotencyId: Setting<string> = textSetting(
  { flag: "id", value: "ID", help: "idempotency key: a repeat under the same ID has no second effect" },
  (text) => (/^[\x21-\x7e]{1,128}$/.test(text) ? undefined : "expected 1 to 128 visible ASCII characters"),
);
export const consistency: Setting<"linearizable" | "leader" | "stale"> = choiceSetting(
  { flag: "consistency", value: "LEVEL", help: "linearizable, leader or stale (default linearizable)" },
  ["linearizable", "leader", "stale"],
);
export const maxStaleness: Setting<number> = durationSetting({
  flag: "max-staleness",
  value: "TIME",
  help: "any replica no further behind than TIME",
});
export const minRevision: Setting<number> = integerSetting(
  { flag: "min-revision", value: "REV", help: "any replica that has seen revision REV" },
  0,
  Number.MAX_SAFE_INTEGER,
);
export const prefix: Setting<string> = textSetting({
  flag: "prefix",
  value: "PREFIX",
  help: "all keys that begin with PREFIX",
});
export const start: Setting<string> = textSetting({
  flag: "start",
  value: "KEY",
  help: "from KEY on",
});
export const end: Setting<string> = textSetting({
  flag: "end",
  value: "KEY",
  help: "up to KEY, without it",
});
export const limit: Setting<number> = integerSetting(
  { flag: "limit", value: "N", help: "no more than N keys (default: all)" },
  1,
  Number.MAX_SAFE_INTEGER,
);
export const reverse: Setting<boolean> = switchSetting({
  flag: "reverse",
  help: "from the last key to the first",
});
export const keysOnly: Setting<boolean> = switchSetting({
  flag: "keys-only",
  help: "without the values",
});
export const initial: Setting<boolean> = switchSetting({
  flag: "initial",
  help: "begin with what is there now, as if it had just been put",
});

// Measuring

export const workload: Setting<string> = choiceSetting(
  {
    flag: "workload",
    value: "NAME",
    help: "YCSB's a (half reads, half writes; default), b, c, d, e or f; or put, get: nothing else, of all keys alike",
  },
  ["a", "b", "c", "d", "e", "f", "put", "get"],
);
export const clients: Setting<number> = integerSetting(
  { flag: "clients", value: "N", help: "each asks again when it is answered (default 64)" },
  1,
  10_000,
);
export const seconds: Setting<number> = integerSetting(
  { flag: "seconds", value: "N", help: "how long it measures (default 10)" },
  1,
  86_400,
);
export const valueBytes: Setting<number> = integerSetting(
  { flag: "value-bytes", value: "N", help: "size of each value (default 128)" },
  1,
  65_536,
);

// Changes of the cluster

export const dryRun: Setting<boolean> = switchSetting({
  flag: "dry-run",
  help: "show the plan, change nothing",
});
export const plan: Setting<string> = textSetting({
  flag: "plan",
  value: "ID",
  help: "do exactly what a dry run showed; refused if the cluster has changed",
});
export const survey: Setting<boolean> = switchSetting({
  flag: "survey",
  help: "print what a node has on its disk, for a plan on another host",
});
export const force: Setting<boolean> = switchSetting({
  flag: "force",
  help: "also a node that is down: its replicas count as missing until they are replaced",
});
export const wait: Setting<boolean> = switchSetting({
  flag: "wait",
  help: "show the progress and end when the work does (default)",
});
export const drainFor: Setting<number> = durationSetting({
  flag: "for",
  value: "TIME",
  help: "until TIME is over, its being down starts no repair",
});
export const from: Setting<string> = textSetting(
  { flag: "from", value: "NODE", help: "the node that a replica leaves" },
  nameProblem,
);
export const to: Setting<string> = textSetting(
  { flag: "to", value: "NODE", help: "the node that gets it" },
  nameProblem,
);
export const mergeWith: Setting<number> = integerSetting(
  { flag: "with", value: "ID", help: "the neighbour that is taken in" },
  1,
  Number.MAX_SAFE_INTEGER,
);
export const splitAt: Setting<string> = textSetting({
  flag: "at",
  value: "KEY",
  help: "split at KEY (default: in the middle by size)",
});
export const ways: Setting<number> = integerSetting(
  { flag: "ways", value: "N", help: "split by size into N (default 2)" },
  2,
  64,
);
export const weight: Setting<string> = textSetting(
  { flag: "weight", value: "W", help: "its share of replicas, against 1 for others" },
  (text) =>
    Number(text) > 0 && Number(text) <= 1_000
      ? undefined
      : `expected a number above 0, at most 1000, got ${JSON.stringify(text)}`,
);
export const keyspace: Setting<string> = textSetting(
  { flag: "keyspace", value: "NAME", help: "the keyspace (default: default; in lists all)" },
  nameProblem,
);
export const keyspacePartition: Setting<Partition> = choiceSetting(
  { ...partitionNamed, help: "how keys spread over shards: hash or range (default: as at the bootstrap)" },
  partitions,
);
export const keyspaceShards: Setting<number> = integerSetting(
  {
    flag: "shards",
    value: "N",
    help: "shards of the new keyspace (default: as at the bootstrap; 1 of a range keyspace)",
  },
  1,
  65_536,
);
export const keyspaceReplicas: Setting<number> = numberChoiceSetting(
  {
    flag: "replicas",
    value: "N",
    help: "replicas of each of its shards: 1, 3 or 5 (default: the cluster's)",
  },
  [1, 3, 5],
);
export const slots: Setting<number> = integerSetting(
  { flag: "slots", value: "N", help: "slots of a hash keyspace, a power of two, fixed for good" },
  1,
  65_536,
);
export const yes: Setting<boolean> = switchSetting({
  flag: "yes",
  help: "do not ask: data is removed for good",
});
export const onNode: Setting<string> = textSetting(
  { flag: "node", value: "NODE", help: "those with a replica on NODE" },
  nameProblem,
);
export const shardState: Setting<string> = choiceSetting(
  { flag: "state", value: "STATE", help: "those that are healthy, under_replicated or leaderless" },
  ["healthy", "under_replicated", "leaderless"],
);
export const operationState: Setting<string> = choiceSetting(
  { flag: "state", value: "STATE", help: "those that are running, done, failed or cancelled" },
  ["running", "done", "failed", "cancelled"],
);

// Nodes and routers

export const name: Setting<string> = textSetting(
  { flag: "name", value: "NAME", help: "the node's name" },
  nameProblem,
);
export const nodeId: Setting<number> = integerSetting(
  { flag: "node-id", value: "N", help: "the id that NATS holds the node to (default: the next free one)" },
  1,
  999_999,
);
export const routerName: Setting<string> = textSetting(
  { flag: "name", value: "NAME", help: "the router's name, that of no other; NATS may hold it to that" },
  nameProblem,
);
export const cluster: Setting<string> = textSetting(
  { flag: "cluster", value: "NAME", help: "the cluster's name" },
  nameProblem,
);
export const nats: Setting<readonly string[]> = listSetting(
  {
    flag: "nats",
    value: "URL",
    help: "all NATS servers, comma-separated; tls://… where it must be encrypted",
  },
  natsProblem,
);
export const natsUser: Setting<string> = textSetting({
  flag: "nats-user",
  value: "NAME",
  help: "log in to NATS as NAME, with --nats-password-file",
});
export const natsPasswordFile: Setting<string> = textSetting({
  flag: "nats-password-file",
  value: "FILE",
  help: "holds the password of --nats-user",
});
export const natsTokenFile: Setting<string> = textSetting({
  flag: "nats-token-file",
  value: "FILE",
  help: "log in to NATS with the token in FILE",
});
export const natsNkeyFile: Setting<string> = textSetting({
  flag: "nats-nkey-file",
  value: "FILE",
  help: "log in to NATS with the nkey whose seed is in FILE",
});
export const natsCredentialsFile: Setting<string> = textSetting({
  flag: "nats-credentials-file",
  value: "FILE",
  help: "log in to NATS with a credentials file, as nsc writes it",
});
export const natsCa: Setting<string> = textSetting({
  flag: "nats-tls-ca",
  value: "FILE",
  help: "TLS with NATS: who signed the servers' certificates (PEM; default: whom Node trusts)",
});
export const natsCert: Setting<string> = textSetting({
  flag: "nats-tls-cert",
  value: "FILE",
  help: "certificate to show to NATS servers (PEM), with --nats-tls-key",
});
export const natsKey: Setting<string> = textSetting({
  flag: "nats-tls-key",
  value: "FILE",
  help: "private key of --nats-tls-cert (PEM)",
});
export const natsClient: Setting<readonly string[]> = listSetting({
  flag: "client",
  value: "HOST=WHO",
  help: "a host without nats-server: WHO is its node's id, or its router's name (repeatable)",
});
export const nodeData: Setting<string> = textSetting({
  flag: "data",
  value: "DIR",
  help: "the node's data directory",
});
export const http: Setting<HostPort> = addressSetting({
  flag: "http",
  value: "HOST:PORT",
  help: "where to serve HTTP",
});
export const redis: Setting<HostPort> = addressSetting({
  flag: "redis",
  value: "HOST:PORT",
  help: "serve clients of Redis there, too",
});
export const labels: Setting<Readonly<Record<string, string>>> = labelsSetting({
  flag: "labels",
  value: "K=V",
  help: "where the node stands, as zone=a,host=h1: replicas spread over zones and hosts",
});
export const bootstrap: Setting<boolean> = switchSetting({
  flag: "bootstrap",
  help: "make a new cluster: only on its first node, and only once",
});
export const shards: Setting<number> = integerSetting(
  { flag: "shards", value: "N", help: "shards of the default keyspace of a new cluster (default 16)" },
  1,
  65_536,
);
export const replicas: Setting<number> = numberChoiceSetting(
  { flag: "replicas", value: "N", help: "replicas of each shard of a new cluster: 1, 3 or 5 (default 3)" },
  [1, 3, 5],
);
export const partition: Setting<Partition> = choiceSetting(partitionNamed, partitions);
export const corsOrigin: Setting<readonly string[]> = listSetting(
  { flag: "cors-origin", value: "ORIGIN", help: "let pages of ORIGIN call (repeatable, none by default)" },
  (text) =>
    URL.canParse(text) && new URL(text).origin === text
      ? undefined
      : `expected an origin as https://example.org, got ${JSON.stringify(text)}`,
);
export const host: Setting<readonly string[]> = listSetting({
  flag: "host",
  value: "NAME",
  help: "another name that requests may give as Host (repeatable)",
});
export const tokenFile: Setting<string> = textSetting({
  flag: "token-file",
  value: "FILE",
  help: "ask for bearer tokens: lines of TOKEN read|write|admin[@KEYSPACE] [PREFIX]",
});
export const tlsCert: Setting<string> = textSetting({
  flag: "tls-cert",
  value: "FILE",
  help: "certificate to show over HTTPS (PEM), with --tls-key",
});
export const tlsKey: Setting<string> = textSetting({
  flag: "tls-key",
  value: "FILE",
  help: "private key of --tls-cert (PEM)",
});
export const tlsClientCa: Setting<string> = textSetting({
  flag: "tls-client-ca",
  value: "FILE",
  help: "let in only who shows a certificate signed by these authorities (PEM)",
});
export const compat: Setting<"seeds-strict"> = choiceSetting(
  {
    flag: "compat",
    value: "MODE",
    help: "seeds-strict: answer /key and /rastore exactly as earlier systems did, and serve /get, /set and /status",
  },
  ["seeds-strict"],
);
export const consulHttp: Setting<HostPort> = addressSetting({
  flag: "consul-http",
  value: "HOST:PORT",
  help: "serve Consul's key-value API there, over the keyspace consul (of dev: by n1)",
});
export const insecure: Setting<boolean> = switchSetting({
  flag: "insecure",
  help: "serve off loopback without tokens: anybody who can reach it can do anything",
});
export const natsMaxPending: Setting<number> = bytesSetting(
  { flag: "nats-max-pending", value: "SIZE", help: "max_pending of the NATS server (default 64MiB)" },
  2 ** 20,
);
export const logPretty: Setting<boolean> = switchSetting({
  flag: "log-pretty",
  help: "log for people instead of JSON",
});
export const logLevel: Setting<"debug" | "info" | "warn" | "error"> = choiceSetting(
  { flag: "log-level", value: "LEVEL", help: "debug, info, warn or error (default info)" },
  ["debug", "info", "warn", "error"],
);

// The dev cluster

export const nodes: Setting<number> = integerSetting(
  { flag: "nodes", value: "N", help: "nodes, each a process (default 3)" },
  1,
  64,
);
export const devReplicas: Setting<number> = numberChoiceSetting(
  {
    flag: "replicas",
    value: "N",
    help: "replicas of each shard: 1, 3 or 5 (default the largest odd number that is at most 3 and at most --nodes)",
  },
  [1, 3, 5],
);
export const httpPort: Setting<number> = integerSetting(
  { flag: "http-port", value: "PORT", help: "node i serves on PORT + i - 1 (default 7401)" },
  1,
  65_535,
);
export const natsPort: Setting<number> = integerSetting(
  { flag: "nats-port", value: "PORT", help: "port of the cluster's own nats-server (default 7422)" },
  1,
  65_535,
);
export const devData: Setting<string> = textSetting({
  flag: "data",
  value: "DIR",
  help: "where the cluster's data stays for the next start (default ./data)",
});
export const ephemeral: Setting<boolean> = switchSetting({
  flag: "ephemeral",
  help: "data in a temporary directory, removed at the end",
});
export const fresh: Setting<boolean> = switchSetting({
  flag: "fresh",
  help: "remove the data of the last start first",
});
export const restart: Setting<boolean> = switchSetting({
  flag: "restart",
  help: "start a dead node again after 2 s (default)",
});

/** How nodes and routers reach the others. */
export const natsSettings: readonly Setting<unknown>[] = [
  nats,
  natsUser,
  natsPasswordFile,
  natsTokenFile,
  natsNkeyFile,
  natsCredentialsFile,
  natsCa,
  natsCert,
  natsKey,
  natsMaxPending,
];
/** Settings that `dev` hands on to its nodes as they are. */
export const serverSettings: readonly Setting<unknown>[] = [
  corsOrigin,
  host,
  tokenFile,
  insecure,
  compat,
  logPretty,
  logLevel,
];
/** How nodes and routers speak HTTPS. */
export const tlsSettings: readonly Setting<unknown>[] = [tlsCert, tlsKey, tlsClientCa];
/** Listeners for clients of other systems: of a dev cluster's nodes n1 has them. */
export const listenerSettings: readonly Setting<HostPort>[] = [consulHttp, redis];
/** Settings of everything that talks to a cluster over HTTP. */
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
/** Of the commands on keys. */
export const dataSettings: readonly Setting<unknown>[] = [keyspace, ...clientSettings];
/** Of what reads keys. */
export const readSettings: readonly Setting<unknown>[] = [consistency, maxStaleness, minRevision];

/** Of the actions on nodes. */
export const nodeActionSettings: readonly Setting<unknown>[] = [
  drainFor,
  dryRun,
  plan,
  force,
  labels,
  weight,
  wait,
];
/** Of the actions on shards, and of their list. */
export const shardActionSettings: readonly Setting<unknown>[] = [
  splitAt,
  ways,
  mergeWith,
  from,
  to,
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
  yes,
  wait,
];
