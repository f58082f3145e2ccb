import type { Environment } from "#backup";
import { placementGroup } from "#proto";
import { Recorder } from "../../checker/past/recorder.ts";
import { Timeline } from "../../checker/past/timeline.ts";
import type { SimCluster } from "../../cluster/cluster.ts";
import type { FocusedRun } from "../run.ts";
import type { ClientProcess } from "./client-process.ts";
import { HttpCluster } from "./http-cluster.ts";
import { latencyMsMin, type RequestFaults } from "./request-faults.ts";

/** One cluster of a run, with the record of its states and its HTTP API. */
export class Site {
  readonly cluster: SimCluster;
  readonly timeline: Timeline;
  readonly requestFaults: RequestFaults = { target: "cluster", probability: 0 };
  readonly #run: FocusedRun;
  readonly #http: HttpCluster;
  /** The index of placement's log up to which the keyspaces are recorded. */
  #applied = 0;

  /** @param cluster - not yet started */
  constructor(run: FocusedRun, cluster: SimCluster) {
    const recorder = new Recorder();
    cluster.world.monitor.recorder = recorder;
    this.cluster = cluster;
    this.timeline = new Timeline(recorder.ledger, run.clockErrorMs);
    this.#run = run;
    this.#http = new HttpCluster(run, cluster, this.requestFaults);
    this.#observe();
  }

  /** What a command in `client` gets, if it has this cluster's address. */
  environmentFor(client: ClientProcess): Environment {
    const { timers, random, log, onStop } = client;
    return {
      cluster: this.#http.openFor(client),
      clock: timers,
      random,
      temporary: {
        location: "memory",
        open: () => Promise.reject(new Error("the rows of a run fit in memory")),
      },
      sleep: (ms) => new Promise((resolve) => timers.after(ms, resolve)),
      log,
      onStop,
    };
  }

  /**
   * Records the keyspaces so often that a client's next request never precedes the record of its last one.
   * The HTTP servers also need the turns of the event loop.
   */
  #observe(): void {
    const { clock } = this.#run.world;
    const leader = this.cluster.leaderOf(placementGroup)?.process;
    const applied = leader?.host.view(placementGroup)?.applied ?? 0;
    const keyspaces = applied > this.#applied ? leader?.placement()?.keyspaces : undefined;
    if (keyspaces !== undefined) {
      this.#applied = applied;
      this.timeline.observe(keyspaces, clock.wallMicros());
    }
    this.#run.requestTurn();
    clock.after(latencyMsMin, () => this.#observe());
  }
}
