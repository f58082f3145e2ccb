import type { Answer, Parts } from "./http-server.ts";
import { demandRealTurns, type Fetch } from "./real-world.ts";
import type { Machine } from "./test-node.ts";
import type { Pace } from "./time-driver.ts";

export interface FetchOptions {
  readonly machines: readonly Machine[];
  readonly pace: Pace;
  /** The cluster's, in ms since 1970. */
  readonly wallMs: () => number;
}

/** A `fetch` that finds the machines without a network. */
export function fetchFrom({ machines, pace, wallMs }: FetchOptions): Fetch {
  return async (input, init) => {
    demandRealTurns();
    const request = new Request(input, init);
    const content = new Uint8Array(await request.arrayBuffer());
    const { hostname } = new URL(request.url);
    const machine = machines.find(({ name }) => name === hostname);
    const front = await machine?.open();
    request.signal.throwIfAborted();
    if (machine?.isUp !== true || front === undefined)
      throw broken("ECONNREFUSED", `nobody listens at ${hostname}`);
    const left = new AbortController();
    const { signal } = left;
    request.signal.addEventListener("abort", () => left.abort(request.signal.reason), { once: true });
    const end = pace.begin();
    try {
      const { status, headers, body } = await answerOf(machine, signal, () =>
        front.ask(request, content, signal),
      );
      headers.set("date", new Date(wallMs()).toUTCString());
      const isEmpty = request.method === "HEAD" || status === 204 || status === 304;
      const shown = body instanceof Uint8Array ? body : streamOf(machine, body, pace, left);
      return new Response(isEmpty ? null : shown, { status, headers });
    } finally {
      end();
    }
  };
}

function answerOf(machine: Machine, signal: AbortSignal, ask: () => Promise<Answer>): Promise<Answer> {
  return new Promise((resolve, reject) => {
    signal.addEventListener("abort", () => reject(signal.reason), { once: true });
    machine.connect<Answer | Error>(
      (end) => ask().then(end, (error: Error) => end(error)),
      (answer) => {
        if (answer === undefined) reject(broken("ECONNRESET", `${machine.name} is gone`));
        else if (answer instanceof Error) reject(broken("ECONNRESET", answer.message));
        else resolve(answer);
      },
    );
  });
}

/** @param left - ends the request where nobody reads on */
function streamOf(
  machine: Machine,
  parts: Parts,
  pace: Pace,
  left: AbortController,
): ReadableStream<Uint8Array> {
  const end = pace.listen();
  let isLeft = false;
  return new ReadableStream({
    start(reader) {
      parts.on("data", (part: Buffer) => {
        if (!isLeft) reader.enqueue(new Uint8Array(part));
      });
      machine.connect<Error | "over">(
        (close) => parts.once("end", () => close("over")).once("error", close),
        (why) => {
          end();
          if (isLeft) return;
          if (why === "over") reader.close();
          else reader.error(why ?? broken("ECONNRESET", `${machine.name} is gone`));
        },
      );
    },
    cancel() {
      isLeft = true;
      end();
      left.abort();
    },
  });
}

/** As Node's own `fetch` says it. */
function broken(code: "ECONNREFUSED" | "ECONNRESET", why: string): TypeError {
  return new TypeError("fetch failed", { cause: Object.assign(new Error(`${code}: ${why}`), { code }) });
}
