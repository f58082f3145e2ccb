import type { Cancel } from "#runtime";
import type { ReadPermit } from "../../core/admission/read-admission.ts";
import { PageCall, type ScanSpec } from "../scan/page-call.ts";
import type { Page } from "../scan/page-round.ts";
import type { PageParams } from "../scan/scan-merge.ts";
import type { CursorOwner } from "./shard-cursor.ts";

export const pageTimeoutMs = 10_000;

export type PageOwner = Pick<CursorOwner, "context" | "routes" | "values" | "advance" | "fail">;

/** The read of one page of an initial state, in a queue with those of all watches (R90). */
export class InitialPage {
  readonly #owner: PageOwner;
  readonly #params: PageParams;
  readonly #take: (outcome: Page) => void;
  #withdraw: Cancel | undefined;
  #started: { readonly call: PageCall; readonly permit: ReadPermit } | undefined;

  /** @param take - not called after a failure, which ends the watch */
  constructor(owner: PageOwner, params: PageParams, take: (outcome: Page) => void) {
    this.#owner = owner;
    this.#params = params;
    this.#take = take;
  }

  start(): void {
    this.#withdraw = this.#owner.context.largeReads.admitInitialState((permit) => this.#send(permit));
  }

  cancel(): void {
    this.#withdraw?.();
    this.#started?.call.cancel();
    this.#started?.permit.release();
  }

  #send(permit: ReadPermit): void {
    const owner = this.#owner;
    const { context, routes } = owner;
    const scan = initialSpecOf(owner, permit);
    const call = new PageCall(context, routes, scan, this.#params, pageTimeoutMs, (outcome) => {
      if (outcome.kind === "failed") owner.fail("unavailable", outcome.detail);
      else {
        countInitialPage(permit, outcome);
        this.#take(outcome);
        owner.advance();
      }
      permit.release();
    });
    this.#started = { call, permit };
    call.advance();
  }
}

export function initialSpecOf({ values }: PageOwner, permit: ReadPermit): ScanSpec {
  const { hasWaited } = permit;
  return { consistency: "linearizable", reverse: false, keysOnly: !values, hasWaited, requester: permit };
}

export function countInitialPage(permit: ReadPermit, { rows }: Page): void {
  const bytes = rows.reduce((sum, { key, stored }) => sum + key.length + stored.value.length, 0);
  permit.countPage(rows.length, bytes);
}
