/** The admin API's records of archives (R94). */
export const archiveResources = {
  archives: {
    path: "/v1/admin/archives",
    GET: {
      id: "listArchives",
      summary: "List the cluster's archives, with their restorable times, last check and last contact",
      placementOperation: "archives.list",
      responses: { 200: "Archive[]" },
      codes: ["blocked"],
    },
    POST: {
      id: "reportArchive",
      summary: "Record the state of an archive, for its archiver; needs only read access",
      placementOperation: "archives.report",
      body: "ArchiveReport",
      audit: "none",
      responses: { 200: "ArchiveReceipt" },
      codes: ["blocked"],
    },
  },
  archive: {
    path: "/v1/admin/archives/{name}",
    DELETE: {
      id: "forgetArchive",
      summary: "Remove the record of a retired archive; its objects stay",
      placementOperation: "archives.forget",
      responses: { 200: "ArchiveReceipt" },
      codes: ["blocked"],
    },
  },
  archiveBase: {
    path: "/v1/admin/archives/{name}/base",
    POST: {
      id: "requestArchiveBase",
      summary: "Request a new base of every keyspace from an archive's archiver",
      placementOperation: "archives.base",
      responses: { 200: "ArchiveReceipt" },
      codes: ["blocked"],
    },
  },
} as const;
