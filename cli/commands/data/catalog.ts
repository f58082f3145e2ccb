import * as set from "../../args/flags.ts";
import type { Setting } from "../../args/setting.ts";
import type { Command } from "../../command.ts";

const range = [set.prefix, set.start, set.end];
const document = { args: [], passes: false, ...writing([set.file, set.idempotencyId]) };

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
      "kvorum put greeting hello",
      "kvorum put logo --file logo.png --content-type image/png",
      "kvorum put session/7 --ttl 30m < session.json",
      "kvorum put lock me --if-absent --ttl 30s      # exit code 4 if the key exists",
      "kvorum put -- key -value-with-a-dash",
    ],
    passes: false,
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
      "kvorum get greeting --json | jq .revision",
    ],
    passes: false,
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
      "kvorum del --all --keyspace scratch --yes",
    ],
    passes: false,
    ...writing([set.prefix, set.all, set.yes, set.ifRevision, set.idempotencyId]),
    load: async () => (await import("./del.ts")).del,
  },
  {
    name: "undo",
    summary: "Revert the changes that a time window made to keys; keys that were changed again are kept",
    args: ["[key]"],
    examples: [
      "kvorum undo --prefix users/ --since 10m --dry-run",
      "kvorum undo --prefix users/ --since 2h --until 1h --by migration",
      "kvorum undo config --since 2026-03-01T12:00:00Z --yes",
    ],
    passes: false,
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
    passes: false,
    ...writing([set.ttl, set.idempotencyId]),
    load: async () => (await import("./single-key.ts")).incr,
  },
  {
    name: "touch",
    summary: "Set a new TTL on a key without changing its value",
    args: ["<key>"],
    examples: ["kvorum touch session/7 --ttl 30m"],
    passes: false,
    ...writing([set.ttl, set.ifRevision, set.idempotencyId]),
    load: async () => (await import("./single-key.ts")).touch,
  },
  {
    name: "scan",
    summary: "List keys and values in key order",
    args: [],
    examples: [
      "kvorum scan --prefix users/",
      "kvorum scan --start a --end n --keys-only",
      "kvorum scan --prefix log/ --reverse --limit 10 --json",
    ],
    passes: false,
    settings: [...range, set.limit, set.reverse, set.keysOnly, ...set.readSettings, ...set.dataSettings],
    load: async () => (await import("./scan.ts")).scan,
  },
  {
    name: "watch",
    summary: "Watch keys: print each change, or run CMD for it",
    args: ["[key]"],
    examples: [
      "kvorum watch --prefix users/",
      "kvorum watch app.conf --initial -- sh -c 'cat > app.conf && systemctl reload app'",
      "kvorum watch --prefix jobs/ -- sh -c 'echo $KVORUM_WATCH_TYPE $KVORUM_WATCH_KEY'",
    ],
    passes: true,
    settings: [set.prefix, set.initial, ...set.dataSettings],
    load: async () => (await import("./watch.ts")).watch,
  },
  {
    name: "batch",
    summary: "Run independent operations in one request; reads JSON from stdin or --file",
    examples: [`echo '{"ops":[{"put":{"key":"a","value":"1"}},{"get":{"key":"b"}}]}' | kvorum batch --json`],
    ...document,
    load: async () => (await import("./batch.ts")).batch,
  },
  {
    name: "txn",
    summary: "Run a transaction; reads JSON from stdin or --file",
    examples: [
      `echo '{"if":[{"key":"{a}x","exists":false}],"then":[{"put":{"key":"{a}y","value":"1"}}]}' | kvorum txn`,
      `echo '{"if":[{"prefix":"jobs/","count":0}],"then":[{"delete":{"keyspace":"app","key":"busy"}}]}' | kvorum txn`,
    ],
    ...document,
    load: async () => (await import("./batch.ts")).txn,
  },
  {
    name: "leases",
    summary: "List leases, or grant, show, renew or revoke one",
    args: ["[action]", "[id]"],
    examples: [
      "LEASE=$(kvorum leases grant --ttl 30s)",
      "kvorum put services/api/1 10.0.0.1:80 --lease $LEASE",
      "kvorum leases renew $LEASE",
      "kvorum leases revoke $LEASE      # deletes its keys",
    ],
    actions: ["grant", "show", "renew", "revoke"],
    passes: false,
    settings: [set.leaseTtl, set.idempotencyId, ...set.clientSettings],
    load: async () => (await import("./leases.ts")).leases,
  },
  {
    name: "export",
    summary: "Export keys with their values and metadata to stdout, as NDJSON",
    args: [],
    examples: [
      "kvorum export > backup.ndjson",
      "kvorum export --prefix users/ --keyspace app | gzip > users.gz",
    ],
    passes: false,
    settings: [set.prefix, set.snapshot, ...set.dataSettings],
    load: async () => (await import("./scan.ts")).exportRows,
  },
  {
    name: "import",
    summary: "Import keys from the NDJSON of kvorum export; reads stdin or --file",
    args: [],
    examples: ["kvorum import < backup.ndjson", "kvorum export --url $OLD | kvorum import --url $NEW"],
    passes: false,
    ...writing([set.file, set.stream]),
    load: async () => (await import("./import.ts")).importRows,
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
    passes: false,
    settings: [...set.snapshotActionSettings, ...set.dataSettings],
    load: async () => (await import("./snapshots.ts")).snapshots,
  },
  {
    name: "backup",
    summary: "Back up keyspaces to a directory or stdout; with --consistent, all at one point in time",
    args: ["<dir|->"],
    examples: [
      "kvorum backup /backups/2026-11-21      # after a failure, run it again to resume",
      "kvorum backup /backups/2026-11-22 --consistent",
      "kvorum backup - --keyspace users | gzip > users.gz",
    ],
    passes: false,
    settings: [set.consistent, ...set.dataSettings],
    load: async () => (await import("../backup/backup.ts")).backup,
  },
  {
    name: "restore",
    summary: "Restore keyspaces and keys from a backup; keys that are newer in the cluster are kept",
    args: ["<dir|file|->"],
    examples: ["kvorum restore /backups/2026-11-21", "gunzip < users.gz | kvorum restore -"],
    passes: false,
    ...writing([set.stream]),
    load: async () => (await import("../backup/restore.ts")).restore,
  },
];
