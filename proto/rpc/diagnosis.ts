/**
 * The samples of the dashboard's charts, and the slow requests of a process. They need no quorum.
 * @module
 */
import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";

export const diagnosisMethod = 58;

const schema = {
  /** What one process used. The shares and delays cover the interval, and the sizes are those at its end. */
  Resources: {
    /** In cores, of all threads. */
    cpu: "number",
    /** The share of the time in which the event loop was not idle. */
    loopBusy: "number",
    loopDelayMeanMs: "number",
    loopDelayMaxMs: "number",
    residentBytes: "number",
    heapBytes: "number",
    /** Absent on a stateless router. */
    diskUsedBytes: "number?",
    diskFreeBytes: "number?",
  },
  /** The work of one process in one interval. The counts are per second, so those of several can be added. */
  ActivitySample: {
    /** The end of the interval, in ms since 1970. */
    atMs: "uint",
    reads: "number",
    writes: "number",
    errors: "number",
    cacheHits: "number",
    cacheMisses: "number",
    /** HTTP data requests by latency bucket, not cumulative. The last bucket is unbounded. */
    latencies: "number[]",
    resources: "Resources",
  },
  /** The response to the monitor request `activity`. */
  Activity: { samples: "ActivitySample[]" },
  /** The samples of one process, oldest first. */
  Series: { name: "string", samples: "ActivitySample[]" },
  SeriesStart: { name: "string", atMs: "uint" },
  DiagnosisRequest: {
    tag: "kind",
    variants: {
      /** Keep a copy. The response is `KeptCount`: how many of the process's samples from `fromMs` on. */
      keep: { series: "Series", fromMs: "uint" },
      /** The response is `KeptSeries`, without the samples from each `known` start on. */
      kept: { afterMs: "uint", only: "string?", known: "SeriesStart[]" },
      /** The response is `SlowRequests`. */
      slow: {},
    },
  },
  KeptCount: { count: "uint" },
  KeptSeries: { series: "Series[]" },
  /** The fields of a line of the slow log, under their names in the log and the API. */
  SlowRequest: {
    at_ms: "uint",
    total_ms: "uint",
    resource: "string",
    by: "string?",
    method: "string?",
    command: "string?",
    status: "uint?",
    code: "string?",
    outcome: "string?",
    request_id: "string?",
    traceparent: "string?",
    keyspace: "string?",
    shard: "uint?",
    leader: "string?",
    sent_to: "string?",
    attempts: "uint?",
    retry_reason: "string?",
    phases_ms: "Phases?",
  },
  Phases: {
    before: "uint?",
    retries: "uint?",
    leader_queue: "uint?",
    snapshot_pause: "uint?",
    lock_wait: "uint?",
    commit: "uint?",
    network: "uint?",
    replica: "uint?",
  },
  SlowRequests: { requests: "SlowRequest[]" },
} as const;

type Of<Name extends string> = TypeOf<typeof schema, Name>;
export type ActivitySample = Of<"ActivitySample">;
export type DiagnosisRequest = Of<"DiagnosisRequest">;
export type ProcessResources = Of<"Resources">;
export type SampleSeries = Of<"Series">;
export type SlowRequest = Of<"SlowRequest">;

export const diagnosisCodecs: {
  readonly request: Codec<DiagnosisRequest>;
  readonly activity: Codec<Of<"Activity">>;
  readonly keptCount: Codec<Of<"KeptCount">>;
  readonly keptSeries: Codec<Of<"KeptSeries">>;
  readonly slowRequests: Codec<Of<"SlowRequests">>;
} = {
  request: codecOf(schema, "DiagnosisRequest"),
  activity: codecOf(schema, "Activity"),
  keptCount: codecOf(schema, "KeptCount"),
  keptSeries: codecOf(schema, "KeptSeries"),
  slowRequests: codecOf(schema, "SlowRequests"),
};
