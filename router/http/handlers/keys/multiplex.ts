import {
  encodeFrames,
  encodePieces,
  type Frame,
  FrameReader,
  framesMax,
  multiplexType,
} from "#client/shared";
import { Problem } from "../../api/problem.ts";
import { resources } from "../../api/resources.ts";
import { hasToken, partBytesMax } from "../../auth/gate.ts";
import { readFields } from "../../fast-path/head-parser.ts";
import { requireType } from "../../request/accept.ts";
import { rejectConditions } from "../../request/conditions.ts";
import { directTarget } from "../../request/direct-target.ts";
import type { Target } from "../../request/target.ts";
import {
  type ChunkedResponse,
  Exchange,
  type ExchangeOptions,
  type RequestFields,
} from "../../server/exchange.ts";
import { countedBytesMin } from "../../server/unread.ts";
import { acceptsPage } from "../ranges/scan.ts";

export interface MultiplexOptions {
  readonly shared: ExchangeOptions;
  /** @param supplied - the request's `X-Request-Id` */
  readonly requestId: (supplied: string | string[] | undefined) => string;
  /** Applies the checks of a request's body, and then calls `serve`. Never throws. */
  readonly admit: (exchange: Exchange, body: Uint8Array, serve: () => void) => void;
}

/**
 * Serves a request for a key, a transaction, a page of a scan, or the grant or revocation of a lease.
 * @throws Problem
 */
type InnerHandler = (exchange: Exchange, body: Uint8Array) => void;
export type InnerHandlers = Readonly<Record<InnerRoute, InnerHandler>>;

/** The routes that can be multiplexed. */
type InnerRoute = "key" | "txn" | "scan" | "leases" | "lease";

const innerMethods: Readonly<Record<InnerRoute, readonly string[]>> = {
  key: resources.key.methods,
  txn: resources.txn.methods,
  scan: ["GET"],
  leases: ["POST"],
  lease: ["DELETE"],
};

type OuterExchange = Exchange & ChunkedResponse;

interface InnerRequest extends RequestFields {
  readonly route: InnerRoute;
  readonly method: string;
  readonly target: Target;
  readonly body: Uint8Array;
}

/**
 * `POST /v1/multiplex`: several requests in one (ADR 24). Each runs through its ordinary handler with the
 * outer request's token, and each response is sent when it is ready.
 * @throws Problem if any frame is malformed, in which case no request has started
 */
export function serveMultiplex(
  outer: OuterExchange,
  body: Uint8Array,
  { shared, requestId, admit }: MultiplexOptions,
  handlers: InnerHandlers,
): void {
  outer.query();
  rejectConditions(outer.headers);
  requireType(outer, multiplexType);
  if (outer.contentType !== multiplexType)
    throw new Problem("unsupported_media_type", `the body must be ${multiplexType}`);
  const requests = readRequests(body);
  const action = outer.headers["kvorum-action"];
  if (action !== undefined) for (const { headers } of requests) headers["kvorum-action"] ??= action;
  // Each inner request reserves its own body.
  outer.release();
  const responses = new ResponseStream(outer, requests.length, shared);
  for (const [index, request] of requests.entries()) {
    const id = requestId(request.headers["x-request-id"]);
    const exchange = new InnerExchange(request, id, shared, index, responses);
    exchange.permissions = outer.permissions;
    exchange.address = outer.address;
    admit(exchange, request.body, () => handlers[request.route](exchange, request.body));
  }
}

/** @throws Problem bad_request */
function readRequests(body: Uint8Array): readonly InnerRequest[] {
  const requests: InnerRequest[] = [];
  const reader = new FrameReader();
  reader.push(body, (head, content) => {
    if (requests.length === framesMax)
      throw new Problem("bad_request", `a multiplexed request can have at most ${framesMax} frames`);
    requests.push(readRequest(head, content, requests.length));
  });
  if (reader.partialBytes > 0) throw badFrame(requests.length, "it is incomplete");
  if (requests.length === 0)
    throw new Problem("bad_request", "a multiplexed request needs at least one frame");
  return requests;
}

const requestLine = /^([A-Z]+) (\/[!-~]*)(?=\r\n|$)/;

function readRequest(head: string, body: Uint8Array, index: number): InnerRequest {
  if (head.length > partBytesMax) throw badFrame(index, `its head has more than ${partBytesMax} bytes`);
  const [line, method = "", url = ""] = requestLine.exec(head) ?? [];
  if (line === undefined) throw badFrame(index, "its head must start with a method and a path");
  const target = directTarget(url);
  if (target === undefined || !isInnerRoute(target.name) || !innerMethods[target.name].includes(method))
    throw badFrame(
      index,
      "only requests for a key, transactions, scans, grants and revocations can be multiplexed",
    );
  const fields = readFields(head.slice(line.length));
  if (fields === undefined) throw badFrame(index, "a header is malformed, repeated or not supported");
  // The outer request's token applies. Ignoring another one could grant more than its sender intended.
  if (hasToken(fields.headers)) throw badFrame(index, "it cannot have its own Authorization");
  if (body.length > 0 && target.name === "key" && method !== "PUT")
    throw badFrame(index, `a ${method} for a key takes no body`);
  if (target.name === "scan" && (body.length > 0 || !acceptsPage(fields.headers.accept)))
    throw badFrame(index, "a scan takes no body, and must accept a page of JSON");
  const { headers, contentType } = fields;
  return { route: target.name, method, target, headers, contentType, body };
}

function isInnerRoute(name: Target["name"]): name is InnerRoute {
  return name !== undefined && Object.hasOwn(innerMethods, name);
}

function badFrame(index: number, why: string): Problem {
  return new Problem("bad_request", `frame ${index}: ${why}`);
}

class InnerExchange extends Exchange {
  readonly #index: number;
  readonly #responses: ResponseStream;

  constructor(
    request: InnerRequest,
    requestId: string,
    options: ExchangeOptions,
    index: number,
    responses: ResponseStream,
  ) {
    super(request.method, request, request.target, requestId, options);
    this.#index = index;
    this.#responses = responses;
  }

  override hasClientEnded(): boolean {
    return this.#responses.hasClientEnded();
  }

  protected override send(status: number, head: string, body: Uint8Array | string): void {
    this.#responses.add({ head: `${this.#index} ${status}\r\n${head}`, body });
  }
}

/** Proxies must pass each chunk on at once, or a stalled request would delay the others. */
const streamHead = `Content-Type: ${multiplexType}\r\nCache-Control: no-store, no-transform\r\nX-Accel-Buffering: no\r\n`;

/** Sends the responses that finish in one iteration of the event loop as one chunk. */
class ResponseStream {
  readonly #outer: OuterExchange;
  readonly #shared: ExchangeOptions;
  #frames: Frame[] = [];
  #bodyBytes = 0;
  #remaining: number;
  #isOpen = false;

  constructor(outer: OuterExchange, requests: number, shared: ExchangeOptions) {
    this.#outer = outer;
    this.#remaining = requests;
    this.#shared = shared;
  }

  hasClientEnded(): boolean {
    return this.#outer.hasClientEnded();
  }

  add(frame: Frame): void {
    this.#frames.push(frame);
    this.#bodyBytes += frame.body.length;
    this.#remaining -= 1;
    // Only written bytes count towards the limit on unread responses, by which later reads are deferred
    // (R41).
    if (this.#remaining === 0 || this.#bodyBytes >= countedBytesMin) this.#flush();
    else if (this.#frames.length === 1) this.#shared.clock.soon(this.#flush);
  }

  readonly #flush = (): void => {
    const frames = this.#frames;
    if (frames.length === 0) return;
    this.#frames = [];
    this.#bodyBytes = 0;
    const isFinal = this.#remaining === 0;
    if (isFinal && !this.#isOpen) this.#outer.respond(200, streamHead, encodeFrames(frames));
    // A large body causes a flush, so it is always the last.
    else this.#outer.sendChunk(streamHead, encodePieces(frames, countedBytesMin), isFinal);
    this.#isOpen = true;
  };
}
