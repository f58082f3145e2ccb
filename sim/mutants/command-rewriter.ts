import { decodeCommand, encodeCommand } from "#proto";
import type { StateMachine } from "#raft/host";
import { MachineWrapper } from "../probes/machine-wrapper.ts";

/** Rewrites commands before they are appended to the log. */
export class CommandRewriter extends MachineWrapper {
  readonly #change: (command: Uint8Array) => Uint8Array;

  constructor(inner: StateMachine, change: (command: Uint8Array) => Uint8Array) {
    super(inner);
    this.#change = change;
  }

  override encodeEntry(commands: readonly Uint8Array[]): Uint8Array {
    return super.encodeEntry(commands.map(this.#change));
  }
}

/** Changes the command's session, so that deduplication treats it as a new write. */
export function underAnotherSession(command: Uint8Array, session: string): Uint8Array {
  const { attempt, ...rest } = decodeCommand(command);
  return encodeCommand({ ...rest, attempt: { ...attempt, session } });
}
