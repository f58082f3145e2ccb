/** The headings of `kvorum --help`, with the everyday tasks first. Each command is under exactly one. */
export const commandGroups: Readonly<Record<string, readonly string[]>> = {
  "Get started": ["dev", "status", "doctor", "demo"],
  "Read and write keys": ["get", "put", "del", "scan", "count", "incr", "touch", "watch", "txn", "batch"],
  "See and revert changes": ["history", "undo", "snapshots", "audit"],
  "Coordinate programs": ["lock", "leases", "queues"],
  "Copy and back up data": ["export", "import", "backup", "restore", "archives"],
  "Deploy a cluster": ["init", "host", "node", "router", "certs", "nats-config"],
  "Manage a cluster": [
    "keyspaces",
    "tokens",
    "config",
    "nodes",
    "shards",
    "operations",
    "rebalance",
    "compact",
  ],
  "Investigate a problem": ["top", "locate", "why", "scrub", "bench"],
  "Recover from a disaster": ["standby", "promote", "rebuild", "open", "recover", "salvage"],
  Other: ["version", "completion"],
};
