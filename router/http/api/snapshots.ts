/**
 * The resources of snapshots. A snapshot may span keyspaces, so they are not served per keyspace. Placement
 * knows nothing of snapshots, so the router also serves those for administrators.
 */
export const snapshotResources = {
  snapshots: {
    path: "/v1/snapshots",
    isClusterWide: true,
    POST: {
      id: "openSnapshot",
      summary: "Open a snapshot: the state of all shards at one point in time",
      body: "NewSnapshot",
      responses: { 201: "Snapshot" },
      codes: ["no_such_keyspace", "conflict"],
    },
  },
  snapshotById: {
    path: "/v1/snapshots/{snapshot}",
    isClusterWide: true,
    DELETE: { id: "deleteSnapshot", summary: "Delete a snapshot", responses: { 200: "DeletedSnapshot" } },
  },
  snapshotRenewal: {
    path: "/v1/snapshots/{snapshot}/renew",
    isClusterWide: true,
    POST: {
      id: "renewSnapshot",
      summary: "Keep a snapshot open for another TTL",
      body: "NoFields",
      responses: { 200: "RenewedSnapshot" },
      codes: ["snapshot_gone"],
    },
  },
  allSnapshots: {
    path: "/v1/admin/snapshots",
    isClusterWide: true,
    GET: {
      id: "listSnapshots",
      summary: "List the open snapshots, of all keyspaces or of one; needs admin access",
      query: ["keyspace", "cursor"],
      responses: { 200: "ListedSnapshot[]" },
      codes: ["no_such_keyspace"],
    },
  },
  listedSnapshot: {
    path: "/v1/admin/snapshots/{snapshot}",
    isClusterWide: true,
    DELETE: {
      id: "removeSnapshot",
      summary: "Delete any listed snapshot",
      responses: { 200: "DeletedSnapshot" },
    },
  },
} as const;
