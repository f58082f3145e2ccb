import { decode, type GroupId, placementGroup } from "#proto";
import type { StateMachine } from "#raft/host";
import { decodeEntry } from "#shard";
import { isClockNotice } from "#transport/testing/forgery";
import { Violation } from "../../checker/violation.ts";
import { productAssembly } from "../../cluster/product-assembly.ts";
import { MachineWrapper } from "../../probes/machine-wrapper.ts";
import type { FocusedRun } from "../run.ts";

/** Covers `max_clock_skew_ms`, and is far below any step. */
const errorMicrosMax = 1_000_000;

/** R112: every timestamp in every log is a time that most nodes' clocks have had just now. */
export class StampCheck {
  /** The offsets of most clocks from the true time, in µs. There are two around a step of all clocks. */
  allowed: readonly number[] = [0];
  /** The nodes whose polls of the other clocks the network loses. */
  readonly unheard: Set<string> = new Set();
  readonly #run: FocusedRun;

  constructor(run: FocusedRun) {
    this.#run = run;
    run.world.assembly = {
      ...productAssembly,
      node: (parts, done) => {
        const { name, wire, overrides } = parts;
        const publish = wire.publish.bind(wire);
        wire.publish = (subject, data, ...rest) =>
          (this.unheard.has(name) && isClockNotice(data)) || publish(subject, data, ...rest);
        const wrapMachine = (machine: StateMachine, group: GroupId): StateMachine =>
          new ReportsEntries(overrides.wrapMachine(machine, group), (data) => this.#check(name, group, data));
        productAssembly.node({ ...parts, overrides: { ...overrides, wrapMachine } }, done);
      },
    };
  }

  #check(node: string, group: GroupId, data: Uint8Array): void {
    const stampMicros =
      group === placementGroup ? Number((decode(data) as unknown[])[1]) : decodeEntry(data).stampMicros;
    const offsetMicros = stampMicros - this.#run.world.clock.wallMicros();
    if (this.allowed.some((allowed) => Math.abs(offsetMicros - allowed) <= errorMicrosMax)) return;
    const detail = `group ${group}: a timestamp of ${node} is ${Math.round(offsetMicros / 1e6)} s off (R112)`;
    this.#run.fail(new Violation("a wrong clock reaches no log", detail));
  }
}

class ReportsEntries extends MachineWrapper {
  readonly #onEntry: (data: Uint8Array) => void;

  constructor(inner: StateMachine, onEntry: (data: Uint8Array) => void) {
    super(inner);
    this.#onEntry = onEntry;
  }

  override encodeEntry(commands: readonly Uint8Array[]): Uint8Array {
    const data = super.encodeEntry(commands);
    this.#onEntry(data);
    return data;
  }
}
