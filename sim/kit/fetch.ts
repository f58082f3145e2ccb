import { queueRangeOf } from "#proto";
import type { BodyStream, HttpResponse } from "./http-server.ts";
import { type Fetch, requireReal } from "./real-world.ts";
import type { SimTestNode } from "./test-node.ts";
import type { TimeDriver } from "./time-driver.ts";

export interface FetchOptions {
  readonly machines: readonly SimTestNode[];
  readonly time: TimeDriver;
  /** The open streams, except the watches of queue workers, which read their keys again after a gap. */
  readonly userStreams: Set<BodyStream>;
  /** The cluster's wall time, in ms since the Unix epoch. */
  readonly wallMs: () => number;
}

/** Returns a `fetch` that reaches the simulated nodes without a network. */
export function fetchFrom({ machines, time, userStreams, wallMs }: FetchOptions): Fetch {
  return async (input, init) => {
    requireReal("setImmediate");
    const request = new Request(input, init);
    const content = new Uint8Array(await request.arrayBuffer());
    const { hostname, searchParams } = new URL(request.url);
    const machine = machines.find(({ name }) => name === hostname);
    const server = await machine?.open();
    request.signal.throwIfAborted();
    if (machine?.isUp !== true || server === undefined)
      throw fetchError("ECONNREFUSED", `no running node at ${hostname}`);
    const abandoned = new AbortController();
    const { signal } = abandoned;
    request.signal.addEventListener("abort", () => abandoned.abort(request.signal.reason), { once: true });
    const end = time.begin();
    try {
      const { status, headers, body } = await responseOf(machine, signal, () =>
        server.send(request, content, signal),
      );
      headers.set("date", new Date(wallMs()).toUTCString());
      const isEmpty = request.method === "HEAD" || status === 204 || status === 304;
      if (body instanceof Uint8Array) return new Response(isEmpty ? null : body, { status, headers });
      if (!isOfWorker(searchParams)) userStreams.add(body);
      const stopListening = time.listen();
      const stream = streamOf(machine, body, abandoned, () => {
        userStreams.delete(body);
        stopListening();
      });
      return new Response(isEmpty ? null : stream, { status, headers });
    } finally {
      end();
    }
  };
}

/** A worker watches several prefixes within one partition of a queue. */
function isOfWorker(query: URLSearchParams): boolean {
  const prefixes = query.getAll("prefix");
  return prefixes.length > 1 && prefixes.every((prefix) => queueRangeOf(Buffer.from(prefix)) !== undefined);
}

function responseOf(
  machine: SimTestNode,
  signal: AbortSignal,
  send: () => Promise<HttpResponse>,
): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    signal.addEventListener("abort", () => reject(signal.reason), { once: true });
    machine.connect<HttpResponse | Error>(
      (end) => send().then(end, (error: Error) => end(error)),
      (response) => {
        if (response === undefined) reject(fetchError("ECONNRESET", `${machine.name} was killed`));
        // In Jest, an error of Node's own modules is no instance of the test's `Error`.
        else if ("message" in response) reject(fetchError("ECONNRESET", response.message));
        else resolve(response);
      },
    );
  });
}

type Ending = Error | "over";

/**
 * @param abandoned - aborted when the reader cancels the stream, which ends the request
 * @param end - called when the stream has ended for any reason
 */
function streamOf(
  machine: SimTestNode,
  parts: BodyStream,
  abandoned: AbortController,
  end: () => void,
): ReadableStream<Uint8Array> {
  let isCancelled = false;
  return new ReadableStream({
    start(reader) {
      parts.on("data", (part: Buffer) => {
        if (!isCancelled) reader.enqueue(new Uint8Array(part));
      });
      // A short stream ends before the process accepts the connection.
      let ending: Ending | undefined;
      const onEnd = (close: (why: Ending) => void): void => {
        if (ending !== undefined) close(ending);
        else parts.once("end", () => close("over")).once("error", close);
      };
      onEnd((why) => {
        ending = why;
      });
      machine.connect<Ending>(onEnd, (why) => {
        end();
        if (isCancelled) return;
        if (why === "over") reader.close();
        else reader.error(why ?? fetchError("ECONNRESET", `${machine.name} was killed`));
      });
    },
    cancel() {
      isCancelled = true;
      end();
      abandoned.abort();
    },
  });
}

/** Builds the error that Node's own `fetch` would throw. */
function fetchError(code: "ECONNREFUSED" | "ECONNRESET", why: string): TypeError {
  return new TypeError("fetch failed", { cause: Object.assign(new Error(`${code}: ${why}`), { code }) });
}
