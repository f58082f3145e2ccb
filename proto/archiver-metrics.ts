/** The metrics of `kvorum backup --follow`. Names and labels are public: never rename one. */
export const archiverMetrics = {
  kvorum_backup_lag_seconds: {
    type: "gauge",
    help: "Age of the latest state that the archive can restore. Until there is one, the age of the follower.",
  },
  kvorum_backup_last_success_timestamp_seconds: {
    type: "gauge",
    help: "When this follower last stored an object; 0 if it has stored none.",
  },
  kvorum_backup_active: {
    type: "gauge",
    help: "1 if this follower writes the archive, 0 while it starts or waits for another follower.",
  },
  kvorum_backup_errors_total: {
    type: "counter",
    help: "Failed attempts, by what failed: the store or the cluster.",
    labels: ["source"],
  },
  kvorum_backup_stored_bytes_total: {
    type: "counter",
    help: "Compressed bytes of segments and bases stored.",
  },
  kvorum_backup_stored_objects_total: { type: "counter", help: "Objects stored." },
  kvorum_backup_damaged: {
    type: "gauge",
    help: "1 from the loss of an object that the latest state needs until a new base is complete.",
  },
  kvorum_backup_partial: { type: "gauge", help: "1 if the archive holds only one keyspace." },
  kvorum_backup_lacks_tokens: {
    type: "gauge",
    help: "1 if the archiver cannot save the stored tokens, and has no --without-tokens.",
  },
  kvorum_backup_last_check_timestamp_seconds: {
    type: "gauge",
    help: "When this follower last looked for every object that the latest state needs; 0 if it has not.",
  },
  kvorum_backup_last_report_timestamp_seconds: {
    type: "gauge",
    help: "When the cluster last recorded a report of this follower; 0 if it has not.",
  },
} as const;
