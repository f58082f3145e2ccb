/** Starts admin operations, and waits until none runs. @module */
import { setTimeout as delay } from "node:timers/promises";
import type { ApiType } from "#proto";
import type { Admin, AdminResponse, NodeRow } from "../../servers/admin.ts";

type Plan = ApiType<"Plan">;

const pollIntervalMs = 50;
const limitMs = 1_800_000;
/** Placement starts any background operation that is due within this time. */
const calmMs = 2_000;

export class Operator {
  readonly #admin: Admin;

  constructor(admin: Admin) {
    this.#admin = admin;
  }

  nodes(): Promise<readonly NodeRow[]> {
    return this.#admin.nodes();
  }

  async configure(settings: Readonly<Record<string, unknown>>): Promise<void> {
    assertSuccess("config", await this.#admin.send("PATCH", "/v1/admin/config", settings));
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

  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const giveUpMs = performance.now() + limitMs;
    while (!(await holds())) {
      if (performance.now() > giveUpMs) throw new Error(`gave up waiting until ${what}`);
      await delay(pollIntervalMs);
    }
  }

  /** Waits until no operation has run for a while. */
  async untilIdle(): Promise<void> {
    let sinceMs = performance.now();
    await this.until("no operation is running", async () => {
      const path = "/v1/admin/operations?state=running";
      const running = await this.#admin.get<{ readonly items: readonly unknown[] }>(path);
      if (running.items.length > 0) sinceMs = performance.now();
      return performance.now() - sinceMs >= calmMs;
    });
  }
}

function assertSuccess(what: string, { status, body }: AdminResponse): string {
  if (status >= 300) throw new Error(`${what}: ${status} ${body}`);
  return body;
}
