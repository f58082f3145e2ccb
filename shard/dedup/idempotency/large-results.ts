import { type FieldReader, readIntegers } from "#proto";
import type { IdempotencyRecord } from "./record-row.ts";
import { RecordWindow } from "./window.ts";

/** A response counts once for every 1,024 bytes, so the limit of the count also bounds the bytes. */
export const countedBytes = 1_024;

/**
 * The retention of the responses of 1 KiB or more. They have a window of their own, so they evict only each
 * other. The record of an evicted response stays, and keeps its request from being applied again (R69).
 */
export class LargeResults {
  readonly window: RecordWindow = new RecordWindow();
  /** The sweep has removed the large responses up to this time. */
  #sweptMicros = 0;
  /** The window's cutoff when the sweep's current pass started. */
  #passCutoffMicros = 0;

  /** The sweep leaves an empty response in place of an expired one. */
  hasExpired({ atMicros, response }: IdempotencyRecord): boolean {
    return atMicros <= this.window.cutoffMicros && (response.length === 0 || response.length >= countedBytes);
  }

  get needsPass(): boolean {
    return this.window.cutoffMicros > this.#sweptMicros;
  }

  startPass(): void {
    this.#passCutoffMicros = this.window.cutoffMicros;
  }

  endPass(): void {
    this.#sweptMicros = this.#passCutoffMicros;
  }

  absorb(other: LargeResults): void {
    this.window.absorb(other.window);
    this.#sweptMicros = Math.min(this.#sweptMicros, other.#sweptMicros);
  }

  /** The stored form. */
  fields(): readonly unknown[] {
    return [this.#sweptMicros, this.#passCutoffMicros, this.window.cutoffMicros, this.window.buckets];
  }

  /** @throws ProtocolError */
  load(f: FieldReader | undefined): void {
    this.#sweptMicros = f?.integer() ?? 0;
    this.#passCutoffMicros = f?.integer() ?? 0;
    const cutoffMicros = f?.integer() ?? 0;
    this.window.load(f === undefined ? [] : readIntegers(f), cutoffMicros);
  }
}
