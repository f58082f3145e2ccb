import { placementGroup } from "#proto";
import { invariant } from "#runtime";
import type { PlacementDependencies } from "../dependencies.ts";
import { barrierOf, passBarrier } from "../state/barrier.ts";
import { type Command, type CommandResult, encodeCommand, type ProposalOutcome } from "../state/commands.ts";
import type { PlacementMachine } from "../state/machine.ts";

export interface ProposerEvents {
  /** Called before a command is proposed. */
  onProposal(): void;
  /** Called with each outcome, before its caller receives it. */
  onOutcome(isApplied: boolean): void;
  /** Called after the last outcome. */
  onIdle(): void;
}

/** Proposes the commands of one placement term to group 0, and counts those in flight. */
export class Proposer {
  readonly #parts: PlacementDependencies;
  readonly #machine: PlacementMachine;
  readonly #events: ProposerEvents;
  #inFlight = 0;
  #stopped = false;

  constructor(parts: PlacementDependencies, machine: PlacementMachine, events: ProposerEvents) {
    this.#parts = parts;
    this.#machine = machine;
    this.#events = events;
  }

  /** Whether the state reflects every command proposed so far. */
  get isIdle(): boolean {
    return this.#inFlight === 0;
  }

  get clusterVersion(): number {
    return this.#machine.state.cluster?.version ?? 1;
  }

  /** Why most commands are rejected; undefined unless the cluster is behind the barrier (R141). */
  get barrier(): string | undefined {
    return barrierOf(this.#machine.state, this.#parts.info.supports);
  }

  stop(): void {
    this.#stopped = true;
  }

  propose(requested: Command, done?: (result: ProposalOutcome) => void): void {
    const { barrier } = this;
    const command = barrier === undefined ? requested : passBarrier(requested);
    if (command === undefined) return done?.({ ok: false, detail: barrier ?? "" });
    this.#events.onProposal();
    this.#inFlight += 1;
    this.#parts.host().propose(placementGroup, encodeCommand(command), (outcome) => {
      invariant(this.#inFlight > 0, "a proposal has one outcome");
      this.#inFlight -= 1;
      const result = outcome.kind === "applied" ? (outcome.result as CommandResult) : undefined;
      if (this.#stopped) return done?.(result ?? (outcome.kind === "unknown" ? "unknown" : "never"));
      if (result?.ok !== true) {
        const why = result?.ok === false ? result.detail : outcome.kind;
        this.#parts.logger.info({ command: command.name, why }, "placement command was not applied");
      }
      this.#events.onOutcome(result?.ok === true);
      done?.(result ?? (outcome.kind === "unknown" ? "unknown" : "never"));
      if (this.isIdle) this.#events.onIdle();
    });
  }

  /**
   * Proposes audit records or an archiver's report. They do not count as proposals in flight, or a steady
   * flow of them would keep the leader from planning and from serving admin requests.
   */
  record(command: Command, done: (result: ProposalOutcome) => void): void {
    if (this.barrier !== undefined) return done("never");
    this.#parts.host().propose(placementGroup, encodeCommand(command), (outcome) => {
      if (outcome.kind === "applied") done(outcome.result as CommandResult);
      else done(outcome.kind === "unknown" ? "unknown" : "never");
    });
  }
}
