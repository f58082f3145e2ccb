import { compareBytes, keyAfter, noBytes, prefixEnd } from "#proto";
import type { KeyRange, WatchIntent } from "#router/routing";
import { type Cancel, Places } from "#runtime";
import { Problem } from "../../api/problem.ts";
import { authoriseRange } from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import { checkKey, readRequest } from "../../request/data-request.ts";
import { requirePlace } from "../../request/places.ts";
import { badParameter, type Query } from "../../request/query.ts";
import type { Exchange } from "../../server/exchange.ts";
import type { Backend } from "../../server/service.ts";
import type { WatchOutput } from "./watch-output.ts";
import { WatchStream, watchTypes } from "./watch-stream.ts";

const defaultWatchesMax = 5_000;
/** How long a client may read nothing before its stream is ended. */
const stalledTimeoutMs = 60_000;
/** The limit on the unread bytes of all blocked streams together. */
const unreadBytesMax = 64 * 1024 * 1024;
const types = Object.values(watchTypes);

export interface WatchOptions extends Backend {
  /** The limit of open watches. Default: 5,000. */
  readonly watchesMax?: number | undefined;
}

/** `GET /v1/watch`: starts watches, and ends those whose clients stop reading. */
export class WatchHandler {
  readonly #options: WatchOptions;
  readonly #streams = new Set<WatchStream>();
  readonly #places: Places;
  /** Blocked streams, longest blocked first, each with the function that cancels its timeout. */
  readonly #full = new Map<WatchStream, Cancel>();

  constructor(options: WatchOptions) {
    this.#options = options;
    this.#places = new Places(options.watchesMax ?? defaultWatchesMax, "watches are open");
  }

  get count(): number {
    return this.#streams.size;
  }

  /** Ends all watches, so that their clients resume on another node. */
  close(): void {
    for (const stream of [...this.#streams]) stream.end("unavailable", "this node is shutting down");
  }

  /** @throws Problem */
  serve(exchange: Exchange, output: WatchOutput): void {
    const type = requireType(exchange, ...types);
    const { keyspace, permissions, query, timeoutMs } = readRequest(exchange);
    const ranges = readRanges(query);
    for (const range of ranges) authoriseRange(permissions, "read", range);
    const { name } = permissions.principal;
    requirePlace(this.#places, name);
    const lastId = exchange.headers["last-event-id"];
    const from = typeof lastId === "string" ? lastId : query.take("from");
    const values = query.take("values") !== "false";
    const initial = query.take("initial") ?? false;
    const order = readOrder(query);
    const parameter = from === undefined ? "after" : "from";
    const stream = new WatchStream(exchange, output, {
      type,
      source: typeof lastId === "string" ? "Last-Event-ID" : `parameter "${parameter}"`,
      values,
      ownName: this.#options.name,
      clock: this.#options.clock,
      onFull: (isFull) => this.#setBlocked(stream, isFull),
      onEnd: () => {
        this.#streams.delete(stream);
        free();
        this.#setBlocked(stream, false);
      },
    });
    this.#streams.add(stream);
    const free = this.#places.take(name);
    const intent = { keyspace, ranges, values, initial, timeoutMs, ...order };
    this.#options.router.watch(from === undefined ? intent : { ...intent, from }, stream);
  }

  #setBlocked(stream: WatchStream, isFull: boolean): void {
    this.#full.get(stream)?.();
    this.#full.delete(stream);
    if (!isFull) return;
    const giveUp = (): void => stream.end("too_slow", "the client read nothing for a minute");
    this.#full.set(stream, this.#options.clock.after(stalledTimeoutMs, giveUp));
    let unread = 0;
    for (const full of this.#full.keys()) unread += full.bufferedBytes;
    for (const [full] of this.#full) {
      if (unread <= unreadBytesMax) return;
      unread -= full.bufferedBytes;
      full.end("too_slow", "too many events are waiting for slow clients on this node");
    }
  }
}

/**
 * A token takes precedence over `after`, because an EventSource reconnects with both.
 * @throws Problem
 */
function readOrder(query: Query): Pick<WatchIntent, "ordered" | "after"> {
  const after = query.take("after.time");
  const progressMs = query.take("progress");
  const paceMs = query.take("pace");
  if (query.take("order.commit") === undefined) {
    const given = Object.entries({ after, progress: progressMs, pace: paceMs });
    const [name] = given.find(([, value]) => value !== undefined) ?? [];
    if (name === undefined) return {};
    throw badParameter(name, "needs order=commit");
  }
  if (after === undefined) return { ordered: { progressMs, paceMs } };
  if (query.take("initial") === true) throw badParameter("after", "cannot be combined with initial");
  return { ordered: { progressMs, paceMs }, after };
}

/**
 * The ranges to watch: up to 16 prefixes and 16 keys, or one range.
 * @throws Problem
 */
function readRanges(query: Query): readonly KeyRange[] {
  const keys = query.takeAll("key");
  for (const key of keys) checkKey(key);
  const named = [
    ...keys.map((key) => ({ start: key, end: keyAfter(key) })),
    ...query.takeAll("prefix").map((prefix) => ({ start: prefix, end: prefixEnd(prefix) ?? noBytes })),
  ];
  const start = query.take("start");
  const end = query.take("end");
  if (start === undefined && end === undefined) {
    if (named.length > 0) return named;
    throw new Problem("bad_parameter", "specify what to watch: prefix, key, or start and end");
  }
  if (named.length > 0)
    throw new Problem("bad_parameter", "start and end cannot be combined with prefix or key");
  const range = { start: start ?? noBytes, end: end ?? noBytes };
  if (range.end.length > 0 && compareBytes(range.start, range.end) >= 0)
    throw new Problem("bad_parameter", 'parameter "end": must be greater than start');
  return [range];
}
