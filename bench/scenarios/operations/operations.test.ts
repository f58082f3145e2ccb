import { describe, expect, it } from "vitest";
import type { Call, Fixture } from "./fixture.ts";
import type { OperationSample } from "./measure.ts";
import { operationsReport } from "./report.ts";
import type { FullStore } from "./stores.ts";
import { delivery } from "./watches.ts";

const linesOf = (samples: readonly OperationSample[]): readonly string[] =>
  operationsReport(samples).replaceAll(" ", "").split("\n").slice(2);

const sample = (ms: number, own: Partial<OperationSample>): OperationSample => ({
  ...{ system: "kvorum", row: "list", operation: "list", failures: 0 },
  cores: { busyShare: 0.3, stealShare: 0 },
  ...{ p50Us: ms * 1000, p99Us: ms * 2000, serverCpuUs: 1000, ...own },
});

describe("the report", () => {
  it("compares each layout with etcd, and with the baseline on that layout", () => {
    const samples = [
      sample(3, { layout: "range" }),
      sample(8, { layout: "hash" }),
      sample(2, { system: "etcd" }),
      sample(6, { system: "baseline", layout: "range" }),
      sample(80, { system: "baseline", layout: "hash", cores: { busyShare: 0.9, stealShare: 0 } }),
    ];
    expect(linesOf(samples)).toEqual([
      "|list20keys|20|range÷etcd|3.0(1.50)|1.0(1.00)|30%|",
      "|list20keys|20|range÷baseline|3.0(0.50)|1.0(1.00)|30%|",
      "|list20keys|20|hash÷etcd|8.0(4.00)|1.0(1.00)|30%|",
      "|list20keys|20|hash÷baseline|8.0(0.10)|1.0(1.00)|**90%,notfree**|",
    ]);
  });

  it("compares an operation that etcd lacks with a PUT on the same layout", () => {
    const row = "index-put";
    const samples = [
      sample(2, { row, operation: "put", layout: "range" }),
      sample(6, { row, operation: row, layout: "range" }),
      sample(3, { row, operation: "put", layout: "hash" }),
      sample(30, { row, operation: row, layout: "hash" }),
    ];
    expect(linesOf(samples)).toEqual([
      "|putwith2indexes|6|range÷PUT|6.0(3.00)|1.0(1.00)|30%|",
      "|putwith2indexes|6|hash÷PUT|30.0(10.00)|1.0(1.00)|30%|",
    ]);
  });
});

describe("a delivery", () => {
  /** Makes one call to a store with two watches, which sends the event to those that `receivers` names. */
  async function deliverTo(receivers: readonly number[]): Promise<void> {
    const watches: ((value: Uint8Array) => void)[] = [];
    const store = {
      watch: (_prefix, _order, onPut) => Promise.resolve(watches.push(onPut)).then(() => () => {}),
      put: (_key, value) => Promise.resolve(receivers.map((number) => watches[number]?.(value))),
    } satisfies Partial<FullStore> as Partial<FullStore> as FullStore;
    const fixture: Fixture = { storeAt: () => store, prefixes: 1, watches: 2, value: Buffer.alloc(8) };
    const call: Call = { store, draw: 1, id: 7, timed: (work) => work() };
    const operation = await delivery(fixture, 2, "key");
    await operation.call(call);
    await operation.end?.();
  }

  it("counts if the event arrives once, at its watch", async () => {
    await expect(deliverTo([1])).resolves.toBeUndefined();
  });

  it("stops the run if the event is repeated, or reaches another watch", async () => {
    await expect(deliverTo([1, 1])).rejects.toThrow("repeated");
    await expect(deliverTo([0, 1])).rejects.toThrow("wrong watch");
  });
});
