/** Runs admin operations and waits for them to finish. @module */
import { setTimeout as delay } from "node:timers/promises";
import type { ApiType } from "#proto";
import type { Admin, AdminResponse, NodeRow, ShardRow } from "../../servers/admin.ts";

export type Plan = ApiType<"Plan">;

const pollIntervalMs = 50;
const limitMs = 1_800_000;
/** Placement starts any background operation that is due within this time. */
const calmMs = 2_000;

export class Operator {
  readonly #admin: Admin;

  constructor(admin: Admin) {
    this.#admin = admin;
  }

  shards(): Promise<readonly ShardRow[]> {
    return this.#admin.shards();
  }

  nodes(): Promise<readonly NodeRow[]> {
    return this.#admin.nodes();
  }

  async configure(settings: Readonly<Record<string, unknown>>): Promise<void> {
    assertSuccess("config", await this.#admin.send("PATCH", "/v1/admin/config", settings));
  }

  /** @param path - under /v1/admin/ */
  async dryRun(path: string): Promise<Plan> {
    const response = await this.#admin.send("POST", `/v1/admin/${path}?dry_run=true`);
    return JSON.parse(assertSuccess(path, response)) as Plan;
  }

  /**
   * Starts an operation. Retries while it conflicts with another one.
   * @param path - under /v1/admin/
   * @returns the operation's id, or undefined if there was nothing to do
   */
  async begin(path: string, body?: unknown): Promise<string | undefined> {
    for (;;) {
      const response = await this.#admin.send("POST", `/v1/admin/${path}`, body);
      if (response.status !== 409 || !response.body.includes('"conflict"')) {
        return (JSON.parse(assertSuccess(path, response)) as Partial<Plan>).operation;
      }
      await delay(pollIntervalMs);
    }
  }

  /** Waits for the operation. @throws Error unless it ends in the state `done` */
  async end(id: string | undefined): Promise<void> {
    if (id === undefined) return;
    await this.until(`operation ${id} has finished`, async () => {
      const row: ApiType<"Operation"> = await this.#admin.get(`/v1/admin/operations/${id}`);
      if (row.state === "running") return false;
      if (row.state !== "done") throw new Error(`operation ${id}: ${JSON.stringify(row)}`);
      return true;
    });
  }

  async work(path: string, body?: unknown): Promise<void> {
    await this.end(await this.begin(path, body));
  }

  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const giveUpMs = performance.now() + limitMs;
    while (!(await holds())) {
      if (performance.now() > giveUpMs) throw new Error(`gave up waiting until ${what}`);
      await delay(pollIntervalMs);
    }
  }

  /** Waits until no operation has run for a while. @returns the length of that idle time, ms */
  async untilIdle(): Promise<number> {
    let sinceMs = performance.now();
    await this.until("no operation is running", async () => {
      const path = "/v1/admin/operations?state=running";
      const running = await this.#admin.get<{ readonly items: readonly unknown[] }>(path);
      if (running.items.length > 0) sinceMs = performance.now();
      return performance.now() - sinceMs >= calmMs;
    });
    return performance.now() - sinceMs;
  }

  /** Waits until every shard is healthy, has a leader and three voters, and has no running operation. */
  async untilHealthy(shards: number): Promise<void> {
    await this.until("all shards are healthy", async () => {
      const rows = await this.shards();
      const whole = rows.filter(
        ({ health, leader, replicas, operation }) =>
          health === "healthy" &&
          leader != null &&
          operation === undefined &&
          replicas.length === 3 &&
          replicas.every(({ role }) => role === "voter"),
      );
      return rows.length >= shards && whole.length === rows.length;
    });
  }
}

function assertSuccess(what: string, { status, body }: AdminResponse): string {
  if (status >= 300) throw new Error(`${what}: ${status} ${body}`);
  return body;
}
