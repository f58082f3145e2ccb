import { BackupError } from "#backup";
import type { Random } from "#runtime";
import { Violation } from "../../checker/violation.ts";
import { pickOne, weighted } from "../../workload/choices.ts";
import type { FocusedRun } from "../run.ts";
import { ClientProcess } from "./client-process.ts";

const restartMs = 100;
const processesMax = 2;

export interface ServiceOptions {
  readonly name: string;
  readonly speed: number;
  /** The command. Its end is that of the process. */
  readonly main: (client: ClientProcess) => Promise<unknown>;
  /** Whether the run's faults explain an exit with this error. */
  readonly mayFail: (error: BackupError) => boolean;
}

/** Whether an archiver reports that its stop left writes unarchived, which faults can cause (R80). */
export function isIncompleteStop({ message }: BackupError): boolean {
  return message.startsWith("stopped without");
}

/** The processes of one command. A supervisor starts another when none is left. */
export class Service {
  readonly #run: FocusedRun;
  readonly #options: ServiceOptions;
  readonly #processes = new Set<ClientProcess>();
  #starts = 0;
  #isSupervised = true;

  constructor(run: FocusedRun, options: ServiceOptions) {
    this.#run = run;
    this.#options = options;
  }

  get isRunning(): boolean {
    return this.#processes.size > 0;
  }

  start(): void {
    if (!this.#isSupervised || this.#processes.size >= processesMax) return;
    const { name, speed, main } = this.#options;
    const client = new ClientProcess(this.#run, `${name} ${++this.#starts}`, speed);
    this.#processes.add(client);
    client.log("starts");
    client
      .wait(0)
      .then(() => main(client))
      .then(
        () => this.#end(client, restartMs),
        (error: unknown) => this.#onError(client, error),
      );
  }

  /** Kills, stops or pauses a process, or starts a second one beside it. */
  disturb(random: Random): void {
    if (!this.isRunning) return;
    const client = pickOne(random, [...this.#processes]);
    const fault = weighted(random, { killed: 3, stopped: 1, paused: 3, doubled: 2 });
    this.#run.note(`FAULT ${client.name} is ${fault}`);
    this.#run.cluster.faults.count(`${this.#options.name} ${fault}`);
    if (fault === "killed") this.#end(client, pickOne(random, [10, restartMs, 1_500]));
    if (fault === "stopped") client.stop();
    if (fault === "paused") client.pause(100 + random.below(2_000));
    if (fault === "paused" || fault === "doubled") this.start();
  }

  /** No further process starts. */
  endSupervision(): void {
    this.#isSupervised = false;
  }

  kill(): void {
    this.endSupervision();
    for (const client of [...this.#processes]) this.#end(client, 0);
  }

  #onError(client: ClientProcess, error: unknown): void {
    if (!(error instanceof BackupError)) return this.#run.fail(error);
    client.log(error.message);
    if (this.#options.mayFail(error)) this.#end(client, restartMs);
    else this.#run.fail(new Violation("a command outlasts faults", `${client.name}: ${error.message}`));
  }

  #end(client: ClientProcess, restartAfterMs: number): void {
    client.log("has ended");
    client.kill();
    this.#processes.delete(client);
    this.#run.world.clock.after(restartAfterMs, () => {
      if (!this.isRunning) this.start();
    });
  }
}
