import type { Duration, Kvorum, KvorumOptions } from "#client";
import type { Fetch } from "./real-world.ts";

export interface TestClusterOptions {
  /**
   * The number of nodes. Defaults to 3. With three or more, every shard has three replicas; otherwise it has
   * one.
   */
  readonly nodes?: number;
  /** How the default keyspace distributes its keys. Defaults to `range`, or with `shards` to `hash`. */
  readonly partition?: "hash" | "range";
  /** The initial number of shards in the default keyspace. Defaults to 1, or for `hash` to 4. */
  readonly shards?: number;
  /** How long the default keyspace and later ones keep key history. Defaults to 24 hours. */
  readonly history?: Duration | "off";
  /**
   * Seeds every random decision in the cluster. Defaults to the environment variable `KVORUM_TEST_SEED`, or
   * else 1.
   */
  readonly seed?: number;
  /**
   * How the cluster's time advances.
   * - `virtual` (default): as fast as possible while the test waits for the cluster, and not at all
   *   otherwise.
   * - `real`: in step with real time.
   */
  readonly clock?: "virtual" | "real";
  /**
   * The wall time at which the nodes start, rounded down to a second. It decides when schedules fall due.
   * Defaults to the present.
   */
  readonly startTime?: Date;
}

/** A simulated machine: a disk and the node's process. */
export interface TestNode {
  readonly name: string;
  /** The node's base URL. Only the cluster's `fetch` can reach it. */
  readonly url: string;
  readonly isUp: boolean;
  /**
   * Kills the process immediately, like `kill -9`. In-flight requests lose their connection.
   * @param options - set `loseUnsynced` to simulate a power loss, which discards all writes that were not
   *   synced
   */
  kill(options?: { readonly loseUnsynced?: boolean }): Promise<void>;
  /** Restarts the process on its disk. Resolves when the node is ready, or after 60 s of cluster time. */
  start(): Promise<void>;
  /**
   * Pauses the process for `duration`, like SIGSTOP. Resolves immediately.
   * @throws RangeError if the duration is malformed
   */
  pause(duration: Duration): Promise<void>;
  /**
   * Moves the machine's wall clock forward by `duration`, or backward if it is a negative number of ms.
   * @throws RangeError if the duration is malformed
   */
  skewClock(duration: Duration): void;
}

/** A complete cluster that runs in the current process. Disposing of it kills all nodes. */
export interface TestCluster extends AsyncDisposable {
  readonly seed: number;
  readonly nodes: readonly TestNode[];
  /**
   * Creates a client for all nodes, or only for `urls` if given. Its timeouts, and the `expires` of the
   * entries that it reads, are in cluster time.
   */
  client(options?: Omit<KvorumOptions, "fetch" | "seams">): Kvorum;
  /** A `fetch` for code that uses the HTTP API directly. It reaches the nodes' URLs and nothing else. */
  readonly fetch: Fetch;
  /**
   * Returns the leader of the shard that holds `key` in the default keyspace, waiting for an election if
   * necessary.
   * @throws Error if the shard has no leader within 60 s of cluster time
   */
  leaderOf(key: string | Uint8Array): Promise<TestNode>;
  /**
   * Partitions the network between the given sides. Unlisted nodes form one more side. Clients still reach
   * every node.
   * @returns a function that heals the partition
   */
  partition(...sides: readonly (readonly TestNode[])[]): () => void;
  /**
   * Degrades the network between nodes: drops the fraction `drop` (0 to 1) of all messages, and delays each
   * by `delay`.
   * @returns a function that restores the network
   */
  network(faults: { readonly drop?: number; readonly delay?: Duration }): () => void;
  /**
   * Advances cluster time by `duration`, then by up to one more second until all expired keys have been
   * deleted. The workers of queues keep their jobs, and run those that fall due.
   */
  advance(duration: Duration): Promise<void>;
  /**
   * Verifies the run so far: the history of all clients must be linearizable, their transactions and
   * snapshots must be strictly serializable, and no node may have violated a protocol invariant.
   * @throws Error that names the violated invariant and the seed that reproduces it
   */
  check(): Promise<void>;
}
