import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { Kvorum } from "#client";
import { Commands } from "../support/launcher/commands.ts";
import type { ManagedProcess } from "../support/launcher/processes.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { bankSum, snapshotSum } from "../support/workload/bank.ts";

/** An archive that the older build's archiver begins, and that this build's continues after the upgrade. */
export class UpgradedArchive {
  readonly #path: string;
  readonly #kv: Kvorum;
  readonly #older: Commands;
  readonly #newer: Commands;
  #archiver: ManagedProcess | undefined;
  /** A restorable time from each step of the upgrade. */
  readonly #times: number[] = [];

  /** @param olderMain - the older build's command */
  constructor(scope: Scope, folder: string, urls: readonly string[], olderMain: string) {
    this.#path = join(folder, "archive");
    this.#kv = new Kvorum({ urls, timeout: "30s" });
    this.#older = new Commands(scope, folder, urls, { main: olderMain });
    this.#newer = new Commands(scope, folder, urls);
  }

  async start(): Promise<void> {
    this.#archiver = this.#older.start("archiver", ["backup", this.#path, "--follow"]);
    await this.#newer.untilArchived(this.#path, await this.mark());
  }

  /** Notes the present as a time that must be restorable. */
  async mark(): Promise<number> {
    const { revision } = await this.#kv.put("archived", this.#times.length);
    this.#times.push(revision);
    return revision;
  }

  async replaceArchiver(): Promise<void> {
    await this.#archiver?.stop();
    this.#archiver = this.#newer.start("archiver", ["backup", this.#path, "--follow"]);
  }

  /** Compares restores with the bank of `default`, which must have stopped. @returns the violations */
  async finish(): Promise<readonly string[]> {
    const ranges = await this.#newer.untilArchived(this.#path, await this.mark());
    await this.#archiver?.stop();
    if (ranges.length !== 1) return [`the archive has gaps: ${JSON.stringify(ranges)}`];
    const violations: string[] = [];
    const [midway = 0, last = 0] = [this.#times[this.#times.length >> 1], this.#times.at(-1)];
    for (const [into, time] of Object.entries({ midway, last })) {
      await this.#newer.json(
        "restore",
        this.#path,
        "--keyspace",
        "default",
        "--at",
        `${time}`,
        "--into",
        into,
      );
      const sum = await snapshotSum(this.#kv, [into]);
      if (sum !== bankSum) violations.push(`the archive has the sum ${sum} at ${time}`);
    }
    if (!isDeepStrictEqual(await this.#bankOf("last"), await this.#bankOf("default")))
      violations.push("the end of the archive differs from the bank");
    return violations;
  }

  async #bankOf(keyspace: string): Promise<ReadonlyMap<unknown, unknown>> {
    const entries = await this.#kv.keyspace(keyspace).scan({ prefix: "bank/" }).toArray();
    return new Map(entries.map(({ key, value }) => [key, value]));
  }
}
