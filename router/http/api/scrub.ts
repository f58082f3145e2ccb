/** The admin API's comparison of replicas (R106). */
export const scrubResources = {
  scrub: {
    path: "/v1/admin/scrub",
    GET: {
      id: "getScrub",
      summary: "Get the results of the comparisons of replicas, and the progress of a requested scrub",
      placementOperation: "scrub.get",
      responses: { 200: "Scrub" },
      codes: ["blocked"],
    },
    POST: {
      id: "startScrub",
      summary: "Start to read and compare the replicas of all shards or of one, unless that is running",
      placementOperation: "scrub.start",
      body: "NewScrub",
      responses: { 202: "ScrubReceipt" },
      codes: ["blocked", "not_found"],
    },
    DELETE: {
      id: "cancelScrub",
      summary: "Cancel the requested scrub; background checks continue",
      placementOperation: "scrub.cancel",
      responses: { 200: "ScrubReceipt" },
      codes: ["blocked"],
    },
  },
} as const;
