import {
  type Address,
  addressOf,
  type CacheRequest,
  type CacheResponse,
  cacheRequestCodec,
  cacheResponseCodec,
  nodeOf,
  sharedCacheMethod,
  tryDecode,
} from "#proto";
import type { RpcHandler } from "#transport";
import type { Context } from "../../core/calls/call.ts";

/** A process that has not responded within this time counts as having no entry. */
const timeoutMs = 2_000;

type Entries = CacheResponse["entries"];

/** What a `SharedCache` uses of `CachePeers`. */
export type CachePeersApi = Pick<CachePeers, "register" | "request">;

/** Connects the shared caches of this process with those of all other nodes and stateless routers. */
export class CachePeers {
  /** The stateless routers that this process knows. A node sets it. */
  routers: () => readonly Address[] = () => [];
  readonly #context: Context;
  readonly #handlers = new Map<string, (request: CacheRequest) => Entries>();

  constructor(context: Context) {
    this.#context = context;
  }

  register(cache: string, handler: (request: CacheRequest) => Entries): void {
    this.#handlers.set(cache, handler);
  }

  /**
   * Serves `sharedCacheMethod`.
   * @throws ProtocolError
   */
  readonly serve: RpcHandler = (from, body, reply) => {
    const request = cacheRequestCodec.decode(body);
    const entries = this.#handlers.get(request.cache)?.(request) ?? [];
    const routers = this.routers().filter((address) => address !== from.address);
    reply(cacheResponseCodec.encode({ entries, routers }));
  };

  /**
   * Sends a request to every other process.
   * @param take - receives the entries of each response, and returns true if it needs no more
   * @param done - called once, after that or after the last response
   */
  request(request: CacheRequest, take: (entries: Entries) => boolean, done: () => void): void {
    const { cache, peers, self } = this.#context;
    const body = cacheRequestCodec.encode(request);
    const called = new Set<Address>(self === undefined ? [] : [addressOf(self)]);
    let open = 0;
    let isDone = false;
    const onResponse = (response: CacheResponse | undefined): void => {
      open -= 1;
      if (isDone) return;
      isDone = response !== undefined && take(response.entries);
      if (isDone) done();
      else callAll(response?.routers ?? []);
    };
    const callAll = (addresses: readonly Address[]): void => {
      for (const address of addresses) {
        if (called.has(address)) continue;
        called.add(address);
        open += 1;
        this.#call(address, body, onResponse);
      }
      if (open === 0) done();
    };
    const nodes = cache.nodes.filter(({ id }) => !peers.isSuspect(id));
    callAll([...nodes.map(({ id }) => addressOf(id)), ...this.routers()]);
  }

  #call(address: Address, body: Uint8Array, done: (response: CacheResponse | undefined) => void): void {
    const { clock, peers, rpc } = this.#context;
    const sentAtMs = clock.nowMs();
    rpc.call(address, sharedCacheMethod, body, timeoutMs, (result) => {
      const node = nodeOf(address);
      if (!result.ok && result.reason === "timeout" && node !== undefined)
        peers.recordTimeout(node, sentAtMs);
      done(result.ok ? tryDecode(cacheResponseCodec.decode, result.body) : undefined);
    });
  }
}
