/**
 * Traces a client with OpenTelemetry: `new Kvorum({ tracer: openTelemetry() })` (ADR 81).
 * @module
 */
import {
  type Span as ApiSpan,
  type Tracer as ApiTracer,
  type Context,
  type ContextManager,
  createContextKey,
  ROOT_CONTEXT,
  type SpanContext,
  SpanStatusCode,
  type TracerProvider,
  trace,
} from "@opentelemetry/api";
import type { Span, SpanFacts, Traced, Tracer } from "#client";
import { defaultWarn, fields, is, nullable, once, type Table } from "#client/internal";
import { addressAttributes, describe, errorAttributes } from "./span-conventions.ts";

export interface OpenTelemetryOptions {
  /**
   * A `TracerProvider` of any version 1 of the API, whose types differ. Default: the provider that is
   * registered when a span starts.
   */
  readonly tracerProvider?: { getTracer(name: string): object } | undefined;
  /** Exports the ids of jobs, and the path of each request with its key or range. Default: false. */
  readonly keys?: boolean | undefined;
  /** Exports the messages and stacks of errors, which can contain keys and values. Default: false. */
  readonly errorMessages?: boolean | undefined;
  /** If true, each attempt of a job starts a trace, which only links to its producer's. Default: false. */
  readonly separateJobTraces?: boolean | undefined;
}

/** A string such as `"false"` must not turn on the export of keys. */
const toggle = nullable(is("a boolean", (value) => typeof value === "boolean"));
const table: Table<OpenTelemetryOptions> = {
  tracerProvider: nullable(is("a TracerProvider", (value) => typeof Object(value).getTracer === "function")),
  keys: toggle,
  errorMessages: toggle,
  separateJobTraces: toggle,
};
// A provider that is passed in place of the options has unknown fields, and must not be ignored.
const checkOptions = fields(table);
const warn = once(defaultWarn);

/**
 * Returns the value of a client's option `tracer`. Any number of clients can share it.
 * @throws KvorumError `bad_parameter`
 */
export function openTelemetry(options: OpenTelemetryOptions = {}): Tracer {
  return new OpenTelemetryTracer(
    checkOptions(options, "openTelemetry: options", warn) as OpenTelemetryOptions,
  );
}

/** What the program has registered, through any copy of version 1 of the API. */
interface Registry {
  readonly trace?: TracerProvider;
  readonly context?: ContextManager;
}

const registryKey = Symbol.for("opentelemetry.js.api.1");

/**
 * In the package `kvorum`, the import above may resolve to a newer copy than the program's. Its `trace` and
 * `context` would silently ignore what an older copy has registered, so only its pure functions are used.
 */
function registry(): Registry {
  return (globalThis as { readonly [registryKey]?: Registry })[registryKey] ?? {};
}

/** The SDK's key, by which its tracers and propagators skip the requests of its own exporters. */
const suppressionKey = createContextKey("OpenTelemetry SDK Context Key SUPPRESS_TRACING");
const suppressed = ROOT_CONTEXT.setValue(suppressionKey, true);
/** Holds the span that stands for the calls made inside it. */
const enclosingKey = createContextKey("kvorum.enclosing-span");

const noSpan: Span = { traceparent: undefined, note() {} };

class OpenTelemetryTracer implements Tracer {
  readonly #options: OpenTelemetryOptions;
  readonly #tracers = new WeakMap<TracerProvider, ApiTracer>();

  constructor(options: OpenTelemetryOptions) {
    this.#options = options;
  }

  span<T>(traced: Traced, work: (span: Span) => Promise<T>): Promise<T> {
    const { trace: registered, context: manager } = registry();
    // A job is no part of the work that started its worker.
    const active = traced.kind === "job" ? ROOT_CONTEXT : (manager?.active() ?? ROOT_CONTEXT);
    const provider = (this.#options.tracerProvider as TracerProvider | undefined) ?? registered;
    if (provider === undefined || active.getValue(suppressionKey) === true)
      return runIn(active, () => work(noSpan));
    const enclosing = active.getValue(enclosingKey) as OpenSpan | undefined;
    // A timer keeps the context in which it was set, also after that span has ended.
    if (enclosing?.isOpen && traced.kind !== "add") return work(enclosing.inner());
    if (manager === undefined) warn(noManagerWarning);

    const { name, kind, attributes } = describe(traced, this.#options.keys === true);
    const producer = traced.kind === "job" ? parseTraceparent(traced.traceparent) : undefined;
    const links = producer === undefined ? [] : [{ context: producer }];
    const isContinued = producer !== undefined && !this.#options.separateJobTraces;
    const parent = isContinued ? trace.setSpanContext(active, producer) : active;
    const started = this.#tracerOf(provider).startSpan(name, { kind, attributes, links }, parent);
    const span = new OpenSpan(started, this.#options);
    // A call has no children, and a new context costs time.
    if (traced.kind === "call") return span.during(work);
    const own = trace.setSpan(parent, started);
    const encloses = traced.kind === "method" || traced.kind === "add";
    return runIn(encloses ? own.setValue(enclosingKey, span) : own, () => span.during(work));
  }

  untraced<T>(work: () => T): T {
    return runIn(suppressed, work);
  }

  #tracerOf(provider: TracerProvider): ApiTracer {
    const tracer = this.#tracers.get(provider) ?? provider.getTracer("kvorum");
    this.#tracers.set(provider, tracer);
    return tracer;
  }
}

const noManagerWarning =
  "openTelemetry: no context manager is registered, so spans have no parents, and HTTP instrumentation can export keys; call the provider's register()";

function runIn<T>(context: Context, work: () => T): T {
  const manager = registry().context;
  return manager === undefined ? work() : manager.with(context, work);
}

class OpenSpan implements Span {
  readonly traceparent: string | undefined;
  isOpen = true;
  readonly #span: ApiSpan;
  readonly #options: OpenTelemetryOptions;

  constructor(span: ApiSpan, options: OpenTelemetryOptions) {
    this.traceparent = formatTraceparent(span.spanContext());
    this.#span = span;
    this.#options = options;
  }

  async during<T>(work: (span: Span) => Promise<T>): Promise<T> {
    try {
      return await work(this);
    } catch (error) {
      this.note({ error });
      throw error;
    } finally {
      this.isOpen = false;
      this.#span.end();
    }
  }

  /** The span for a call inside this one. Its attempts are not those of the whole. */
  inner(): Span {
    return { traceparent: this.traceparent, note: ({ url }) => url !== undefined && this.note({ url }) };
  }

  note(facts: SpanFacts): void {
    const span = this.#span;
    if (!span.isRecording()) return;
    const { url, attempt, jobId } = facts;
    if (url !== undefined) span.setAttributes(addressAttributes(url));
    if (attempt !== undefined) span.setAttribute("kvorum.attempt", attempt);
    if (jobId !== undefined && this.#options.keys) span.setAttribute("messaging.message.id", jobId);
    if ("error" in facts) this.#fail(facts.error);
  }

  #fail(error: unknown): void {
    const span = this.#span;
    span.setStatus({ code: SpanStatusCode.ERROR });
    try {
      span.setAttributes(errorAttributes(error));
      if (!this.#options.errorMessages) return;
      const exception = error instanceof Error ? error : String(error);
      span.setStatus({ code: SpanStatusCode.ERROR, message: String(exception) });
      span.recordException(exception);
    } catch {
      // A callback can throw anything. A value that cannot be read must still reach the caller unchanged.
    }
  }
}

const traceparentPattern = /^00-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})$/;

/** The format is fixed, whichever propagators the program has, because servers read only this one. */
function formatTraceparent({ traceId, spanId, traceFlags }: SpanContext): string | undefined {
  const text = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`;
  return traceparentPattern.test(text) ? text : undefined;
}

/** Anyone who may write to a queue can store any text. An invalid one is ignored. */
function parseTraceparent(text = ""): SpanContext | undefined {
  const [, traceId, spanId, flags] = traceparentPattern.exec(text) ?? [];
  if (traceId === undefined || spanId === undefined || flags === undefined) return undefined;
  return { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
}
