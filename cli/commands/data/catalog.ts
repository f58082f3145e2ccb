import * as set from "../../args/flags.ts";
import type { Setting } from "../../args/setting.ts";
import type { Command } from "../../command.ts";
import { followSettings, inconsistent, merge, storeSettings, withoutTokens } from "../backup/flags.ts";
import { importSettings } from "../import/flags.ts";
import { lockSettings } from "../lock/flags.ts";
import { followArchive, reload, withConfiguration } from "../standby/flags.ts";

const range = [set.prefix, set.start, set.end];
const document = { args: [], ...writing([set.file, set.idempotencyId]) };

/** The settings of a command that changes keys. Its own flags and the keyspace decide what it changes. */
function writing(own: readonly Setting<unknown>[]): Pick<Command, "settings" | "targets"> {
  return { settings: [...own, ...set.dataSettings], targets: [...own, set.keyspace] };
}

/** The commands that read and write keys. */
export const dataCommands: readonly Command[] = [
  {
    name: "put",
    summary: "Store a value from the argument, --file or stdin",
    args: ["<key>", "[value]"],
    examples: [
      "kvorum put greeting hello --content-type text/plain      # without a type, the client reads bytes",
      "kvorum put logo --file logo.png --content-type image/png",
      "kvorum put session/7 --ttl 30m --content-type application/json < session.json",
      "kvorum put lock me --if-absent --ttl 30s --content-type text/plain      # exit code 4 if the key exists",
      "kvorum put --content-type text/plain -- key -value-with-a-dash",
    ],
    ...writing([
      set.file,
      set.ttl,
      set.lease,
      set.ifRevision,
      set.ifAbsent,
      set.contentType,
      set.idempotencyId,
    ]),
    load: async () => (await import("./single-key.ts")).put,
  },
  {
    name: "get",
    summary: "Print the value of a key",
    args: ["<key>"],
    examples: [
      "kvorum get greeting",
      "kvorum get logo > logo.png",
      "kvorum get greeting --at 10m      # as it was ten minutes ago",
      "kvorum get greeting --json | jq .revision",
    ],
    settings: [...set.readSettings, ...set.dataSettings],
    load: async () => (await import("./single-key.ts")).get,
  },
  {
    name: "del",
    summary: "Delete a key, the keys with a prefix, or all keys",
    args: ["[key]"],
    examples: [
      "kvorum del greeting",
      "kvorum del --prefix session/ --yes",
      "kvorum del --prefix users/ada/ --purge --yes",
      "kvorum del --all --keyspace scratch --yes",
    ],
    ...writing([set.prefix, set.all, set.yes, set.purge, set.ifRevision, set.idempotencyId]),
    load: async () => (await import("./del.ts")).del,
  },
  {
    name: "undo",
    summary: "Revert the changes that a time window made to keys; keys that were changed again are kept",
    args: ["[key]"],
    examples: [
      "kvorum undo --prefix users/ --since 10m --dry-run",
      "kvorum undo --prefix users/ --since 2h --until 1h --by migration",
      "kvorum undo config --since 2026-03-01T12:00:00Z --yes      # exit code 7 if the key is skipped",
    ],
    ...writing([
      ...range,
      { ...set.all, help: "select every key of the keyspace; valid only on the command line" },
      set.since,
      set.until,
      set.by,
      set.action,
      set.undoType,
      set.dryRun,
      { ...set.yes, help: "revert the keys without a confirmation" },
    ]),
    load: async () => (await import("./undo.ts")).undo,
  },
  {
    name: "incr",
    summary: "Add N to a counter and print the result; an absent key counts as 0",
    args: ["<key>", "[n=1]"],
    examples: [
      "kvorum incr visits",
      "kvorum incr stock -5",
      "kvorum incr calls/10.0.0.7 --ttl 1m --json      # the TTL starts with the first call",
    ],
    ...writing([set.ttl, set.idempotencyId]),
    load: async () => (await import("./single-key.ts")).incr,
  },
  {
    name: "touch",
    summary: "Set a new TTL on a key without changing its value",
    args: ["<key>"],
    examples: ["kvorum touch session/7 --ttl 30m"],
    ...writing([set.ttl, set.ifRevision, set.idempotencyId]),
    load: async () => (await import("./single-key.ts")).touch,
  },
  {
    name: "scan",
    summary: "List keys and values in key order",
    args: [],
    examples: [
      "kvorum scan --prefix users/",
      "kvorum scan --delimiter / --keys-only",
      "kvorum scan --start a --end n --keys-only",
      "kvorum scan --prefix log/ --reverse --limit 10 --json",
    ],
    settings: [
      ...range,
      set.delimiter,
      set.limit,
      set.reverse,
      set.keysOnly,
      ...set.readSettings,
      ...set.dataSettings,
    ],
    load: async () => (await import("./scan.ts")).scan,
  },
  {
    name: "count",
    summary: "Print the number of keys in a range",
    args: [],
    examples: ["kvorum count", "kvorum count --prefix users/", "kvorum count --prefix users/ --at 1h --json"],
    settings: [...range, ...set.readSettings, ...set.dataSettings],
    load: async () => (await import("./count.ts")).count,
  },
  {
    name: "history",
    summary: "List the changes of a key or a prefix, newest first; needs key history",
    args: ["[key]"],
    examples: [
      "kvorum history config",
      "kvorum history --prefix users/ --since 1h --summary      # who changed how much, and how to undo it",
      "kvorum history --prefix users/ --type delete --limit 10 --json",
    ],
    settings: [
      set.prefix,
      set.since,
      set.until,
      set.by,
      set.action,
      set.changeType,
      set.changeLimit,
      set.changeOrder,
      set.keysOnly,
      set.summary,
      ...set.dataSettings,
    ],
    load: async () => (await import("./history.ts")).history,
  },
  {
    name: "watch",
    summary: "Watch keys: print each change, or run CMD for it",
    args: ["[key]"],
    examples: [
      "kvorum watch --prefix users/",
      "kvorum watch --prefix accounts/ --order commit",
      `kvorum watch app.conf --initial -- sh -c 'test "$KVORUM_WATCH_TYPE" = put || exit 0
    cat > app.conf.new && mv app.conf.new app.conf && systemctl reload app'`,
      `kvorum watch --prefix jobs/ -- sh -c 'echo "$KVORUM_WATCH_TYPE $KVORUM_WATCH_KEY"'`,
    ],
    passes: true,
    settings: [set.prefix, set.initial, set.order, ...set.dataSettings],
    load: async () => (await import("./watch.ts")).watch,
  },
  {
    name: "batch",
    summary: "Run independent operations in one request; reads JSON from stdin or --file",
    examples: [
      `echo '{"ops":[{"put":{"key":"a","value":"1","content_type":"text/plain"}},
    {"get":{"key":"b"}}]}' | kvorum batch --json`,
    ],
    ...document,
    load: async () => (await import("./batch.ts")).batch,
  },
  {
    name: "txn",
    summary: "Run a transaction; reads JSON from stdin or --file",
    examples: [
      `echo '{"if":[{"key":"{a}x","exists":false}],
    "then":[{"put":{"key":"{a}y","value":"1","content_type":"text/plain"}}]}' | kvorum txn`,
      `echo '{"if":[{"prefix":"jobs/","count":0}],"then":[{"delete":{"keyspace":"app","key":"busy"}}]}' | kvorum txn`,
    ],
    ...document,
    load: async () => (await import("./batch.ts")).txn,
  },
  {
    name: "lock",
    summary: "Hold a lock while CMD runs, and end CMD if the lock is lost",
    args: ["<name>"],
    examples: [
      "kvorum lock locks/migration -- ./migrate.sh      # waits for the lock; exits with the code of CMD",
      "kvorum lock locks/report --max-wait 0 -- ./report.sh      # exit code 4 if the lock is held",
      "kvorum lock locks/leader --ttl 10s -- sh -c 'exec ./serve --fence $KVORUM_LOCK_REVISION'",
    ],
    passes: "always",
    ...writing(lockSettings),
    load: async () => (await import("../lock/lock.ts")).lock,
  },
  {
    name: "leases",
    summary: "List leases, or grant, show, renew or revoke one",
    args: ["[action]", "[id]"],
    examples: [
      "LEASE=$(kvorum leases grant --ttl 30s)",
      "kvorum put services/api/1 10.0.0.1:80 --lease $LEASE --content-type text/plain",
      "kvorum leases renew $LEASE",
      "kvorum leases revoke $LEASE      # deletes its keys",
    ],
    actions: ["grant", "show", "renew", "revoke"],
    settings: [set.leaseTtl, set.idempotencyId, ...set.clientSettings],
    load: async () => (await import("./leases.ts")).leases,
  },
  {
    name: "export",
    summary: "Export keys with their values and metadata to stdout, as NDJSON of one instant",
    args: [],
    examples: [
      "kvorum export > backup.ndjson",
      "kvorum export --prefix users/ --keyspace app | gzip > users.gz",
    ],
    settings: [set.prefix, set.snapshot, set.at, inconsistent, ...set.dataSettings],
    load: async () => (await import("./scan.ts")).exportRows,
  },
  {
    name: "import",
    summary: "Import keys from an export of Kvorum, Consul or etcd, from CSV, or from a running Redis",
    args: ["[source]"],
    examples: [
      "kvorum import < backup.ndjson",
      "kvorum export --url $OLD | kvorum import --url $NEW",
      "consul kv export | kvorum import --keyspace consul --content-type text/plain",
      "etcdctl get --prefix app/ -w json | kvorum import --content-type application/json",
      "kvorum import users.csv --key-column id --prefix users/ --dry-run",
      "kvorum import redis://127.0.0.1:6379 --content-type text/plain",
    ],
    ...writing([set.file, set.stream, set.dryRun, ...importSettings]),
    load: async () => (await import("../import/import.ts")).importRows,
  },
  {
    name: "snapshots",
    summary: "List, create, renew or remove snapshots: the state of all shards at one point in time",
    args: ["[action]", "[id]"],
    examples: [
      "kvorum snapshots",
      "id=$(kvorum snapshots create --prefix accounts/ --ttl 10m)",
      "kvorum scan --prefix accounts/ --snapshot $id",
      "kvorum snapshots rm $id",
    ],
    actions: ["create", "renew", "rm"],
    settings: [...set.snapshotActionSettings, ...set.dataSettings],
    load: async () => (await import("./snapshots.ts")).snapshots,
  },
  {
    name: "backup",
    summary: "Back up keyspaces once, or with --follow continuously; backup verify checks the result",
    args: ["<dir|s3://…|-|verify>", "[dest]"],
    examples: [
      "kvorum backup /backups/2026-11-21      # all keyspaces, at one instant",
      "kvorum backup /backups/before-migration --at 2026-11-22T09:00:00Z",
      "kvorum backup - --keyspace users | gzip > users.gz",
      "kvorum backup s3://backups/prod --follow --keep 14d",
      "kvorum backup s3://backups/prod --follow --encryption-key-file backup.key",
      "kvorum backup verify s3://backups/prod",
    ],
    settings: [
      set.consistent,
      inconsistent,
      set.at,
      withoutTokens,
      ...followSettings,
      set.permanentExitCode,
      ...storeSettings,
      ...set.dataSettings,
    ],
    load: async () => (await import("../backup/command.ts")).backupCommand,
  },
  {
    name: "restore",
    summary:
      "Restore keys from a backup or an archive; other keys in the cluster need --overwrite or --merge",
    args: ["<dir|file|url|->"],
    examples: [
      "kvorum restore /backups/2026-11-21",
      "gunzip < users.gz | kvorum restore -",
      "kvorum restore s3://backups/prod --at 10m --prefix users/ --overwrite --dry-run",
      "kvorum restore /archive --at 2026-11-21T09:30:00Z --keyspace users --into users-copy",
      "kvorum restore s3://backups/prod --follow      # keep this cluster as a standby",
    ],
    ...writing([
      set.at,
      set.prefix,
      set.into,
      set.overwrite,
      merge,
      set.dryRun,
      set.yes,
      set.stream,
      followArchive,
      reload,
      withConfiguration,
      set.permanentExitCode,
      ...storeSettings,
    ]),
    load: async () => (await import("../backup/restore.ts")).restore,
  },
];
