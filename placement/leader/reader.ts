import { placementGroup } from "#proto";
import { type StepLimits, StepTimeout } from "#runtime";
import type { PlacementDependencies } from "../dependencies.ts";

/** The first limit lets a router try another member within its own first timeout. */
const limits: StepLimits = { name: "a read of placement's state", firstMs: 700, maxMs: 20_000 };

/** Confirms that this node's replica of placement's state has every committed change (R18). */
export class PlacementReader {
  readonly #host: PlacementDependencies["host"];
  readonly #timeout: StepTimeout;

  constructor({ host, clock }: Pick<PlacementDependencies, "host" | "clock">) {
    this.#host = host;
    this.#timeout = new StepTimeout(clock, limits);
  }

  read(done: (isCurrent: boolean) => void): void {
    const attempt = this.#timeout.begin();
    this.#host().read(placementGroup, { lease: false, timeoutMs: attempt.limitMs }, ({ kind }) => {
      attempt.end(kind === "ready");
      done(kind === "ready");
    });
  }
}
