/**
 * The hook through which `kvorum/opentelemetry` traces a client (ADR 81).
 * @module
 */

/** The work that a span covers. */
export type Traced =
  /** One request, over all its attempts. The path can contain a key, and the query can too. */
  | {
      readonly kind: "call";
      readonly method: string;
      readonly path: string;
      readonly query?: Readonly<Record<string, unknown>> | undefined;
      /** The number of operations, if the request is a batch. */
      readonly batchSize?: number | undefined;
    }
  /**
   * A method that can make several calls. They count as one, unless the method runs a user's callback.
   * `collection` is the name of the collection or queue that has the method.
   */
  | {
      readonly kind: "method" | "callback";
      readonly name: string;
      readonly keyspace: string;
      readonly collection?: string | undefined;
      /** The number of keys that `getMany`, `putMany` or `deleteMany` was given. */
      readonly batchSize?: number | undefined;
    }
  /** The addition of a job. In a transaction, the commit sends it later. */
  | {
      readonly kind: "add";
      readonly queue: string;
      readonly keyspace: string;
      readonly isInTransaction: boolean;
    }
  /** One attempt of a job. `traceparent` is read from the stored job, so it can be any text. */
  | {
      readonly kind: "job";
      readonly queue: string;
      readonly keyspace: string;
      readonly traceparent: string | undefined;
    };

/** What becomes known while a span is open. */
export interface SpanFacts {
  /** The address of a call's latest attempt. */
  readonly url?: string;
  /** The number of a call's attempt, a callback's run or a job's attempt, from 1. */
  readonly attempt?: number;
  readonly jobId?: string;
  /** Marks the span as failed, although its work does not throw. */
  readonly error?: unknown;
}

/** An open span, which a tracer passes to the work that it covers. */
export interface Span {
  /** The span's W3C `traceparent` of 55 characters, or undefined if there is no trace. */
  readonly traceparent: string | undefined;
  /** Adds facts to the span. */
  note(facts: SpanFacts): void;
}

/**
 * Creates a client's spans. Both methods call `work` exactly once, before they return, and pass on its result
 * or its error.
 */
export interface Tracer {
  /** Runs `work` in a new span, which ends when `work` settles. */
  span<T>(traced: Traced, work: (span: Span) => Promise<T>): Promise<T>;
  /**
   * Runs work that belongs to no caller's trace: an HTTP request, which calls may share, or a background
   * task. It creates no spans, except those of jobs.
   */
  untraced<T>(work: () => T): T;
}

const noSpan: Span = { traceparent: undefined, note() {} };

/** The tracer of a client without tracing. */
export const noTracer: Tracer = {
  span: (_traced, work) => work(noSpan),
  untraced: (work) => work(),
};
