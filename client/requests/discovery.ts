import type { ApiType } from "#proto";
import { toHex } from "../base/hex.ts";
import { getOrCreate } from "../base/maps.ts";
import type { Seams } from "../base/seams.ts";
import { keepInRequest } from "../base/sharing.ts";
import { failureOfResponse } from "./failure.ts";
import { type HttpInit, type HttpResponse, jsonOf, type Reply, withToken } from "./transport/http.ts";

/** An attempt asks for the cluster's addresses if the last request for them is this old. */
const ageMsMax = 10_000;
/** The same after a failure, which suggests that the cluster has changed. */
const doubtedAgeMsMax = 1_000;
/** The masked tokens that are kept for one node. A token function may return many. */
const maskedTokensMax = 64;
/**
 * Has the form of a stored token that no cluster has issued. A server that ignores `Kvorum-Cluster` therefore
 * rejects the request, even if it requires no token (R137).
 */
const unknownToken = `kvorum_${"0".repeat(64)}`;

/** A node that the cluster advertises. */
export interface LearntNode {
  readonly name: string;
  readonly url: string;
  /** Whether a probe has found it ready since its last failure. Undefined until one has found it at all. */
  isUp?: boolean;
  /** The message of the other cluster that the last probe has found at its address. */
  rejection?: string | undefined;
  /** The `Kvorum-Masked-Token` of each token for the node's process; undefined if the probe has failed. */
  readonly masked: Map<string, Promise<string | undefined>>;
}

export interface DiscoveryOptions {
  /** The addresses that the client was given. */
  readonly urls: readonly string[];
  /** Makes one short attempt, with the token, at the address that last succeeded. */
  readonly get: (path: string) => Promise<Reply>;
  /** Makes one short attempt that has only these headers. */
  readonly probe: (url: string, headers: HttpInit["headers"]) => Promise<Reply>;
  /** Receives the nodes that are up, and all that a probe has ever found, after each change. */
  readonly onChange: (up: readonly LearntNode[], known: readonly LearntNode[]) => void;
  readonly warn: Seams["warn"];
}

/**
 * Learns the addresses that the nodes advertise, and keeps the client's requests in its cluster (ADR 113).
 * Each request names the cluster (R137), and a learnt address gets the token only under a one-time pad of the
 * process that was found there (R123). Neither depends on connections, so any transport will do. Only calls
 * start a refresh, so an idle client has no timer and makes no request.
 */
export class Discovery {
  readonly #options: DiscoveryOptions;
  readonly #scheme: string;
  /** The advertised nodes that a probe has found. A failure does not remove one. */
  #nodes: readonly LearntNode[] = [];
  /** Identifies what `onChange` has last received. */
  #announced = "[]";
  #clusterId: string | undefined;
  /** The length of the latest token. A node that has no pad for it is of no use. */
  #tokenBytes = 0;
  #askedMs = -Infinity;
  #isDoubted = false;
  /** Counts the refreshes, so that a slow one cannot undo a later one. */
  #started = 0;
  #finished = 0;

  constructor(options: DiscoveryOptions) {
    this.#options = options;
    this.#scheme = options.urls.some((url) => url.startsWith("https:")) ? "https" : "http";
  }

  /** Starts a refresh if one is due. The attempt does not wait for it. */
  onAttempt(nowMs: number): void {
    if (nowMs - this.#askedMs < (this.#isDoubted ? doubtedAgeMsMax : ageMsMax)) return;
    this.#askedMs = nowMs;
    this.#isDoubted = false;
    this.#refresh().catch(() => {
      this.#isDoubted = true;
    });
  }

  /** Makes the address a last resort until a probe finds its node ready. */
  onFailure(url: string): void {
    this.#isDoubted = true;
    for (const node of this.#nodes) if (node.url === url) node.isUp = false;
    this.#use(this.#nodes);
  }

  /**
   * Sends a request to one of the client's addresses.
   * @param transmit - sends it with these headers
   * @returns a retryable error in place of any response that is not from the cluster
   */
  async send(
    url: string,
    headers: HttpInit["headers"],
    transmit: (headers: HttpInit["headers"]) => Promise<HttpResponse>,
    isRepeat?: boolean,
  ): Promise<HttpResponse> {
    const clusterId = this.#clusterId;
    const node = this.#nodes.find((known) => known.url === url);
    const token = headers["authorization"]?.slice("Bearer".length).trim() ?? "";
    const named = clusterId ? { ...headers, "kvorum-cluster": clusterId } : headers;
    this.#tokenBytes = token.length;
    if (!node && this.#options.urls.includes(url)) {
      const response = await transmit(named);
      this.#isDoubted ||= response.status === 421;
      return response;
    }
    const masked = node && (await this.#mask(node, token));
    let outcome = "not_applied";
    if (masked) {
      const response = await transmit(withToken({ ...named, "kvorum-masked-token": masked }, unknownToken));
      const { status } = response;
      if (response.headers.get("kvorum-cluster") && status !== 421) return response;
      node.masked.clear();
      // A proxy may have sent it, or a node that has not read the request, and its outcome stands.
      if (status >= 500 || response.headers.get("kvorum-code") === "too_busy") {
        this.onFailure(url);
        return response;
      }
      response.body?.getReader().cancel().catch(ignore);
      // The node may have restarted, and then has a new pad.
      if (status === 421 && !isRepeat) return this.send(url, headers, transmit, true);
      if (status < 400) outcome = "unknown";
    }
    this.onFailure(url);
    const detail = node?.rejection;
    const problem = detail
      ? { code: "misdirected", detail, outcome, retryable: true }
      : { code: "unavailable", detail: "no node of the cluster responds there", outcome };
    return new Response(JSON.stringify(problem), { status: detail ? 421 : 503 });
  }

  /** Each pad masks one token, because two under the same pad would reveal each other. */
  #mask(node: LearntNode, token: string): Promise<string | undefined> {
    const { masked } = node;
    if (masked.size > maskedTokensMax) masked.clear();
    return getOrCreate(masked, token, async () => {
      keepInRequest(() => masked.delete(token));
      const issued = (await this.#probe(node, token.length))?.headers.get("kvorum-pad");
      const text = issued?.replace(/\.\w*$/, (pad) =>
        pad.replace(/\w\w/g, (byte, at) => toHex(Number.parseInt(byte, 16) ^ token.charCodeAt(at >> 1), 2)),
      );
      if (text) masked.set(token, Promise.resolve(text));
      else masked.delete(token);
      return text;
    });
  }

  async #refresh(): Promise<void> {
    const refresh = ++this.#started;
    const { get, warn } = this.#options;
    const reply = await get("/v1/addresses").catch(ignore);
    const list = reply?.status === 200 ? jsonOf<ApiType<"Addresses">>(reply) : undefined;
    const rejection = rejectionIn(reply);
    // A watch never reports an error that it can retry.
    if (rejection) warn?.(`discovery: ${rejection}`);
    // Only the cluster itself, or one that was recovered from it, responds with this header.
    if (list && (!this.#clusterId || reply?.headers.get("kvorum-cluster"))) this.#clusterId = list.cluster_id;
    const isListed = list && list.cluster_id === this.#clusterId;
    let nodes = this.#nodes;
    if (isListed) {
      nodes = list.nodes.flatMap(({ name, address }) => {
        const url = originOf(`${this.#scheme}://${address}`);
        const known = this.#nodes.find((node) => node.name === name && node.url === url);
        return known ?? (url ? { name, url, masked: new Map() } : []);
      });
    } else {
      // The token may not list the addresses, or a proxy does not serve the route.
      if (!list && !rejection && reply && reply.status < 500) return;
      this.#isDoubted = true;
    }
    await Promise.all(nodes.map((node) => node.isUp || this.#verify(node)));
    if (refresh < this.#finished) return;
    this.#finished = refresh;
    this.#use(nodes.filter(({ isUp }) => isUp !== undefined));
    if (isListed && this.#nodes.length === 0) {
      warn?.(
        `discovery: no node responds over ${this.#scheme} at the address that it advertises, so only the given addresses are used; check the nodes' --advertise`,
      );
    }
  }

  /** Checks that the node is at its address, and whether it is ready. */
  async #verify(node: LearntNode): Promise<void> {
    const reply = await this.#probe(node, this.#tokenBytes);
    if (reply?.headers.get("kvorum-pad") && reply.headers.get("kvorum-served-by") === node.name)
      node.isUp = reply.status === 200;
  }

  /** Requests a pad, which no other cluster issues to a request that names this one. */
  async #probe(node: LearntNode, padBytes: number): Promise<Reply | undefined> {
    const headers = { "kvorum-cluster": `${this.#clusterId}`, "kvorum-pad": `${padBytes}` };
    const reply = await this.#options.probe(`${node.url}/readyz`, headers).catch(ignore);
    node.rejection = rejectionIn(reply);
    return reply;
  }

  #use(nodes: readonly LearntNode[]): void {
    const state = JSON.stringify(nodes);
    this.#nodes = nodes;
    if (state === this.#announced) return;
    this.#announced = state;
    this.#options.onChange(
      nodes.filter(({ isUp }) => isUp),
      nodes,
    );
  }
}

function ignore(): undefined {}

/** @returns the message of a server of another cluster */
function rejectionIn(reply: Reply | undefined): string | undefined {
  return reply?.status === 421 ? failureOfResponse(421, reply.body).detail : undefined;
}

/** @returns undefined if the URL is invalid, or has more than a host and a port */
function originOf(url: string): string | undefined {
  try {
    const { href, origin } = new URL(url);
    return href === `${origin}/` ? origin : undefined;
  } catch {
    return undefined;
  }
}
