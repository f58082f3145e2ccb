import type { ApiType } from "#proto";
import type { Seams } from "../base/seams.ts";
import { jsonOf, type Reply } from "./transport/http.ts";

/** A call asks for the cluster's addresses if the last request for them is this old. */
const ageMsMax = 10_000;
/** The same after a failure, which suggests that the cluster has changed. */
const doubtedAgeMsMax = 1_000;

/** A node whose address has been verified. */
export interface LearntNode {
  readonly name: string;
  readonly url: string;
}

export interface DiscoveryOptions {
  /** The addresses that the client was given. */
  readonly urls: readonly string[];
  /** Makes one short attempt, with the token, at the address that last succeeded. */
  readonly get: (path: string) => Promise<Reply>;
  /** Makes one short attempt without the token. */
  readonly probe: (url: string) => Promise<Reply>;
  /** Receives all verified nodes after each change. */
  readonly onChange: (nodes: readonly LearntNode[]) => void;
  readonly warn: Seams["warn"];
}

/**
 * Learns the addresses that the nodes advertise (ADR 113). An address is used only after it has responded as
 * that node of that cluster to a request without the token, over TLS if any given address has TLS (R123).
 * Only calls start a refresh, so an idle client has no timer and makes no request.
 */
export class Discovery {
  readonly #options: DiscoveryOptions;
  readonly #scheme: string;
  #nodes: readonly LearntNode[] = [];
  #clusterId: string | undefined;
  #askedMs = -Infinity;
  #isDoubted = false;
  /** Counts the refreshes, so that a slow one cannot undo a later one. */
  #started = 0;
  #finished = 0;

  constructor(options: DiscoveryOptions) {
    this.#options = options;
    this.#scheme = options.urls.some((url) => url.startsWith("https:")) ? "https" : "http";
  }

  /** Starts a refresh if one is due. The call does not wait for it. */
  onCall(nowMs: number): void {
    if (nowMs - this.#askedMs < (this.#isDoubted ? doubtedAgeMsMax : ageMsMax)) return;
    this.#askedMs = nowMs;
    this.#isDoubted = false;
    this.#refresh().catch(() => {
      this.#isDoubted = true;
    });
  }

  /** An address without a response must be verified again, because another server may take it over. */
  onNoResponse(url: string): void {
    this.#isDoubted = true;
    this.#use(this.#nodes.filter((node) => node.url !== url));
  }

  async #refresh(): Promise<void> {
    const refresh = ++this.#started;
    const reply = await this.#options.get("/v1/addresses");
    this.#isDoubted ||= reply.status >= 500;
    // An older cluster has no addresses to give.
    if (reply.status !== 200) return;
    const { cluster_id: clusterId, nodes } = jsonOf<ApiType<"Addresses">>(reply);
    const advertised = nodes.flatMap(({ name, address }) => {
      const url = originOf(`${this.#scheme}://${address}`);
      return url === undefined ? [] : { name, url };
    });
    const isKnown = ({ name, url }: LearntNode): boolean =>
      clusterId === this.#clusterId && this.#nodes.some((node) => node.name === name && node.url === url);
    const isVerified = await Promise.all(
      advertised.map((node) => !isKnown(node) && this.#verify(node, clusterId)),
    );
    if (refresh < this.#finished) return;
    this.#finished = refresh;
    // A known node may have failed during the probes.
    const usable = advertised.filter((node, i) => isVerified[i] || isKnown(node));
    this.#clusterId = clusterId;
    this.#use(usable);
    if (usable.length === 0) {
      this.#options.warn?.(
        `discovery: no node responds over ${this.#scheme} at the address that it advertises, so only the given addresses are used; check the nodes' --advertise`,
      );
    }
  }

  #verify({ name, url }: LearntNode, clusterId: string): Promise<boolean> {
    return this.#options.probe(`${url}/readyz`).then(
      ({ status, headers }) =>
        status === 200 &&
        headers.get("kvorum-cluster") === clusterId &&
        headers.get("kvorum-served-by") === name,
      () => false,
    );
  }

  #use(nodes: readonly LearntNode[]): void {
    if (JSON.stringify(nodes) === JSON.stringify(this.#nodes)) return;
    this.#nodes = nodes;
    this.#options.onChange(nodes);
  }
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
