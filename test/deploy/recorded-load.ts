/** A load on the operator's machine whose whole history is checked at its end. @module */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { printFigure, spread } from "../support/figures.ts";
import type { ManagedProcess } from "../support/launcher/processes.ts";
import { root } from "../support/launcher/root.ts";
import { until } from "../support/wait.ts";
import { childOf, type Machine } from "./machine.ts";
import type { LoadPlan, LoadReport } from "./recorded-load-main.ts";

const [folder, output] = ["/root/kvorum-prod", "/root/recorded-load.out"];

export class RecordedLoad {
  readonly #machine: Machine;
  readonly #process: ManagedProcess;

  private constructor(machine: Machine, plan: LoadPlan) {
    this.#machine = machine;
    machine.write(output, "");
    const command = [
      "node",
      join(root, "dist/test/deploy/recorded-load-main.js"),
      folder,
      JSON.stringify(plan),
    ];
    this.#process = machine.spawn(["sh", "-c", `exec "$@" >${output}`, "sh", ...command], {
      environment: { NODE_EXTRA_CA_CERTS: `${folder}/ca.pem` },
    });
  }

  static async start(machine: Machine, plan: LoadPlan): Promise<RecordedLoad> {
    const load = new RecordedLoad(machine, plan);
    await load.untilAdvanced();
    return load;
  }

  /** Waits until every shard has acknowledged further writes, and the client's calls succeed. */
  async untilAdvanced(): Promise<void> {
    // The present round may have begun earlier.
    const wanted = this.#lines().length + 3;
    await until("the load has advanced", () => !this.#process.running || this.#lines().length >= wanted, {
      limitMs: 180_000,
    });
    this.#process.assertAlive();
  }

  /** Stops the load, prints its figures, and asserts that its history is correct. All nodes must be up. */
  async finish(): Promise<void> {
    process.kill(childOf(this.#process.pid));
    expect((await this.#process.exited).code, this.#process.logTail).toBe(0);
    const report: LoadReport = JSON.parse(this.#lines().at(-1) ?? "");
    const { requests, acknowledged, lost, increments, slowestIncrementMs, transfers } = report;
    const failed = Object.entries(report.failures).map(([what, count]) => `${count} × ${what}`);
    printFigure(`${requests} requests without retries; failed: ${failed.join("; ") || "none"}`);
    for (const request of report.slowest) printFigure(`  slow: ${request}`);
    printFigure(`${acknowledged} writes acknowledged, ${lost} lost`);
    printFigure(`each shard's longest gap between writes: ${spread(report.gapsMs)}`);
    printFigure(`the client: ${increments} increments, the slowest in ${Math.round(slowestIncrementMs)} ms`);
    printFigure(`the client's transfers: ${JSON.stringify(transfers)}`);
    expect({ lost, violations: report.violations }).toEqual({ lost: 0, violations: [] });
  }

  #lines(): string[] {
    return readFileSync(this.#machine.path(output), "utf8").split("\n").slice(0, -1);
  }
}
