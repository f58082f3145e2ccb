/** The resources of leases. A lease can have keys of any keyspace, so they have no path per keyspace. */
export const leaseResources = {
  leases: {
    path: "/v1/leases",
    isClusterWide: true,
    GET: {
      id: "listLeases",
      summary: "List the live leases in the order of their ids, 100 per page by default",
      query: ["limit", "cursor"],
      responses: { 200: "ListedLease[]" },
    },
    POST: {
      id: "grantLease",
      summary: "Grant a lease with a TTL of at least 1s",
      headers: ["Idempotency-Key"],
      body: "NewLease",
      responses: { 201: "GrantedLease" },
      codes: ["storage_full", "too_many_leases"],
    },
  },
  lease: {
    path: "/v1/leases/{lease}",
    isClusterWide: true,
    GET: {
      id: "getLease",
      summary: "Show a lease and its keys",
      responses: { 200: "Lease" },
      codes: ["no_such_lease"],
    },
    DELETE: {
      id: "revokeLease",
      summary: "Revoke a lease and delete its keys atomically",
      responses: { 200: "RevokedLease" },
      codes: ["contention"],
    },
  },
  leaseRenewal: {
    path: "/v1/leases/{lease}/renew",
    isClusterWide: true,
    POST: {
      id: "renewLease",
      summary: "Renew a lease for its TTL",
      responses: { 200: "RenewedLease" },
      codes: ["no_such_lease", "contention"],
    },
  },
} as const;
