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
  readonly main: (process: ClientProcess) => Promise<unknown>;
  /** Whether the run's faults explain an exit with this error. */
  readonly mayFail: (error: BackupError) => boolean;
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
    const process = new ClientProcess(this.#run, `${name} ${++this.#starts}`, speed);
    this.#processes.add(process);
    process.log("starts");
    process
      .wait(0)
      .then(() => main(process))
      .then(
        () => this.#end(process, restartMs),
        (error: unknown) => this.#onError(process, error),
      );
  }

  /** Kills, stops or pauses a process, or starts a second one beside it. */
  disturb(random: Random): void {
    if (!this.isRunning) return;
    const process = pickOne(random, [...this.#processes]);
    const fault = weighted(random, { killed: 3, stopped: 1, paused: 3, doubled: 2 });
    this.#run.note(`FAULT ${process.name} is ${fault}`);
    this.#run.cluster.faults.count(`${this.#options.name} ${fault}`);
    if (fault === "killed") this.#end(process, pickOne(random, [10, restartMs, 1_500]));
    if (fault === "stopped") process.stop();
    if (fault === "paused") process.pause(100 + random.below(2_000));
    if (fault === "paused" || fault === "doubled") this.start();
  }

  /** No further process starts. */
  endSupervision(): void {
    this.#isSupervised = false;
  }

  kill(): void {
    this.endSupervision();
    for (const process of [...this.#processes]) this.#end(process, 0);
  }

  #onError(process: ClientProcess, error: unknown): void {
    if (!(error instanceof BackupError)) return this.#run.fail(error);
    process.log(error.message);
    if (this.#options.mayFail(error)) this.#end(process, restartMs);
    else this.#run.fail(new Violation("a command outlasts faults", `${process.name}: ${error.message}`));
  }

  #end(process: ClientProcess, restartAfterMs: number): void {
    process.log("has ended");
    process.kill();
    this.#processes.delete(process);
    this.#run.world.clock.after(restartAfterMs, () => {
      if (!this.isRunning) this.start();
    });
  }
}
