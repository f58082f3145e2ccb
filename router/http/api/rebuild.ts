/** The resources with which a cluster is rebuilt, that placement serves. */
export const rebuildResources = {
  closing: {
    path: "/v1/admin/close",
    POST: {
      id: "closeCluster",
      summary:
        "Close the cluster for a rebuild; it then serves only an admin's data requests with `Kvorum-Rebuild: 1`",
      placementOperation: "cluster.close",
      body: "Closing",
      responses: { 200: "Closure" },
      codes: ["blocked"],
    },
  },
  opening: {
    path: "/v1/admin/open",
    POST: {
      id: "openCluster",
      summary: "Open a closed cluster, and wait until it serves clients",
      placementOperation: "cluster.open",
      body: "Opening",
      responses: { 200: "Closure" },
      codes: ["blocked"],
    },
  },
  tokenHashes: {
    path: "/v1/admin/hashes",
    // It holds `tokenLimits.tokensMax` tokens with the most grants.
    bodyBytesMax: 8_388_608,
    GET: {
      id: "exportHashes",
      summary: "Get all stored tokens with the hashes of their secrets; needs backup or admin access",
      placementOperation: "tokens.export",
      responses: { 200: "TokenHashes" },
    },
    PUT: {
      id: "importHashes",
      summary: "Replace the tokens that a closed cluster or a standby has imported",
      placementOperation: "tokens.import",
      body: "TokenHashes",
      audit: "stream",
      responses: { 200: "ImportedTokens" },
      codes: ["blocked"],
    },
  },
} as const;

/** The clocks belong to the shards, so the router serves this resource. */
export const floorResources = {
  revisionFloor: {
    path: "/v1/admin/floor",
    isClusterWide: true,
    POST: {
      id: "raiseFloor",
      summary: "Make every later revision of a keyspace exceed a given one; needs admin access",
      body: "RevisionFloor",
      responses: { 200: "RevisionFloor" },
      codes: ["blocked", "no_such_keyspace"],
    },
  },
} as const;
