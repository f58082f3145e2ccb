import type { Duration, Kvorum, KvorumOptions } from "#client";
import type { Fetch } from "./real-world.ts";

export interface TestClusterOptions {
  /** 3 unless said; with three or more every shard has three replicas. */
  readonly nodes?: number;
  /** 4 unless said. */
  readonly shards?: number;
  /** Decides all that is left to chance in the cluster. `KVORUM_TEST_SEED` unless said, else 1. */
  readonly seed?: number;
  /**
   * `virtual`, the default: the cluster's time goes on while somebody waits for the cluster, as fast as the machine can,
   * and stands otherwise. `real`: it is the program's.
   */
  readonly clock?: "virtual" | "real";
}

/** A machine with a disk, and the node's process on it. */
export interface TestNode {
  readonly name: string;
  /** Where the cluster's `fetch` finds it. */
  readonly url: string;
  readonly isUp: boolean;
  /**
   * Ends the process at once, as `kill -9` does: calls under way lose their connection.
   * @param options - `loseUnsynced`: as if the machine had lost power, so that the disk has only what was synced
   */
  kill(options?: { readonly loseUnsynced?: boolean }): Promise<void>;
  /** Starts the process again on its disk; comes back when it takes requests. */
  start(): Promise<void>;
  /** The process stands still for so long, as after SIGSTOP. Comes back at once. */
  pause(duration: Duration): Promise<void>;
  /** Moves the machine's wall clock, ahead or, with a negative number of ms, back. */
  skewClock(duration: Duration): void;
}

/** A whole cluster in this process. */
export interface TestCluster extends AsyncDisposable {
  readonly seed: number;
  readonly nodes: readonly TestNode[];
  /**
   * A client of all nodes, or of `urls` alone. Its timeouts are in the cluster's time. `expires` of what it reads is, too.
   */
  client(options?: Omit<KvorumOptions, "fetch" | "seams">): Kvorum;
  /** For code that speaks HTTP by itself: reaches the nodes' URLs, and nothing else. */
  readonly fetch: Fetch;
  /** The node that leads the shard of a key of the default keyspace, once there is one. */
  leaderOf(key: string | Uint8Array): Promise<TestNode>;
  /**
   * Cuts the network between these sides; nodes that none of them names are one more. Clients still reach every node.
   * @returns mends it
   */
  partition(...sides: readonly (readonly TestNode[])[]): () => void;
  /**
   * Makes the network between nodes lose a share of all messages (`drop`, 0 to 1), or take longer.
   * @returns mends it
   */
  network(faults: { readonly drop?: number; readonly delay?: Duration }): () => void;
  /** Lets so much of the cluster's time pass. What is past its TTL by then is gone, which may take up to a second more. */
  advance(duration: Duration): Promise<void>;
  /**
   * Holds what has happened so far against the rules: all that was asked of keys, through whichever client, must have
   * answers that one copy of the data could have given, and the nodes must have kept to the protocol.
   * @throws Error that says what broke, and with which seed
   */
  check(): Promise<void>;
}
