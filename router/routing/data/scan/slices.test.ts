import { describe, expect, it } from "vitest";
import { latin1Of, noBytes, slotAt, slotBoundary } from "#proto";
import { seededRandom } from "#runtime";
import type { Failure, RangeDeleteOutcome } from "../../core/outcome.ts";
import { run } from "../../core/procedure.ts";
import { Fixture, shard } from "../../testing/fixture.ts";
import { type KeyspaceAccess, RangeDelete, type RangeDeleteIntent } from "./range-delete.ts";

const shards = 16;
const sliceMs = 4;
const served = { shard: 1, servedBy: 1, attempts: 1 };
const range = { start: Buffer.from("p"), end: Buffer.from("q") };
const down: Failure = {
  kind: "failed",
  code: "unavailable",
  detail: "",
  outcome: "not_applied",
  attempts: 1,
};

/** Shards of 16 slots. A slice clears one slot of 256 keys, or the rest of a shard that has no keys. */
class Slots extends Fixture implements KeyspaceAccess {
  readonly starts: number[] = [];
  readonly limits: number[] = [];
  durationMs: (slot: number) => number = () => sliceMs;
  mostInFlight = 0;
  isEmpty = false;
  failure: (slot: number) => Failure | undefined = () => undefined;
  #inFlight = 0;

  constructor() {
    super(
      Array.from({ length: shards }, (_, i) => ({ shard: shard(i + 1, 16 * i, 16 * i + 16), leader: 1 })),
    );
  }

  readonly scan = (): void => expect.unreachable();
  readonly execute = (): void => expect.unreachable();
  readonly hasSlices = (): boolean => true;

  readonly deleteSlice: KeyspaceAccess["deleteSlice"] = ({ slice }, _, done) => {
    const slot = slotAt(slice.span.start);
    this.starts.push(slot);
    this.limits.push(slice.limit);
    this.mostInFlight = Math.max(this.mostInFlight, ++this.#inFlight);
    const rest = this.isEmpty || slot % 16 === 15 ? undefined : slotBoundary(slot + 1);
    const deleted = this.isEmpty ? 0 : slice.limit;
    this.clock.after(this.durationMs(slot), () => {
      this.#inFlight -= 1;
      done(this.failure(slot) ?? { kind: "sliced", deleted, commitMicros: 1, locked: [], rest, ...served });
    });
  };

  page(more: Partial<RangeDeleteIntent> = {}): RangeDeleteOutcome & { readonly tookMs: number } {
    const { clock, cache } = this;
    const intent = { keyspace: "default", range, from: noBytes, timeoutMs: 10_000, sliceKeys: 256, ...more };
    const startMs = clock.nowMs();
    const outcomes: ReturnType<Slots["page"]>[] = [];
    run(new RangeDelete(this, { clock, cache, random: seededRandom(1) }, intent).run(), (outcome) =>
      outcomes.push({ ...outcome, tookMs: clock.nowMs() - startMs }),
    );
    clock.advance(intent.timeoutMs);
    expect(outcomes).toHaveLength(1);
    return outcomes[0] ?? expect.unreachable();
  }
}

describe("R90: the slices of a range delete", () => {
  it("run one at a time and in order, and leave the nodes a third of the time", () => {
    const slots = new Slots();
    const outcome = slots.page();
    expect(outcome).toMatchObject({ kind: "range_deleted", deleted: 256 * 256 });
    expect([slots.mostInFlight, slots.starts]).toEqual([1, Array.from({ length: 256 }, (_, i) => i)]);
    expect(outcome.tookMs / (256 * sliceMs)).toBeCloseTo(1.5, 1);
  });

  it("grow to the limit of a command, and shrink while the nodes are busy", () => {
    const slots = new Slots();
    slots.durationMs = (slot) => sliceMs + (slot >= 4 && slot < 8 ? 80 : 0);
    slots.page({ sliceKeys: undefined });
    expect(slots.limits.slice(0, 10)).toEqual([192, 384, 768, 1_000, 1_000, 500, 250, 192, 192, 384]);
    expect(slots.mostInFlight).toBe(1);
  });

  it("pass shards with few keys together", () => {
    const slots = new Slots();
    slots.isEmpty = true;
    expect(slots.page().tookMs).toBeLessThanOrEqual((shards / 2) * sliceMs);
  });

  it("R24: stop before the timeout, and the next page repeats none of them", () => {
    const slots = new Slots();
    const first = slots.page({ timeoutMs: 600 });
    if (first.kind === "failed") return expect.unreachable();
    expect([latin1Of(first.rest ?? noBytes), first.tookMs < 600]).toEqual(["p", true]);
    expect(slots.page({ from: first.from })).toMatchObject({ deleted: 256 * 256 - first.deleted });
    expect(slots.starts).toHaveLength(256);
  });

  it("R24: report the position of a shard that is down, and then its error, whatever later shards do", () => {
    const slots = new Slots();
    slots.isEmpty = true;
    slots.failure = (slot) => (slot === 128 ? down : undefined);
    expect(slots.page()).toMatchObject({ kind: "range_deleted", from: slotBoundary(128) });
    expect(slots.page({ from: slotBoundary(128) })).toMatchObject(down);
    slots.failure = (slot) => (slot === 128 ? { ...down, outcome: "unknown" } : undefined);
    expect(slots.page()).toMatchObject({ kind: "failed", outcome: "unknown" });
  });
});
