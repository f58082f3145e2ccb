import type { VirtualClock } from "#runtime";
import { Violation } from "../checker/violation.ts";
import type { Endpoint, RouterRequest } from "../cluster/endpoint.ts";

/** A router must respond by the call's deadline. If it is later by more than this, it has lost the call. */
const responseGraceMs = 1000;

/** Sends clients' requests, and checks that each gets exactly one response, in time. */
export class Requests {
  readonly #clock: VirtualClock;
  #running = 0;

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  /** The number of requests in flight. */
  get running(): number {
    return this.#running;
  }

  /** `done` receives undefined if the process was killed or paused. */
  send<T>(
    endpoint: Endpoint,
    timeoutMs: number,
    send: RouterRequest<T>,
    describe: () => string,
    done: (response: T | undefined) => void,
  ): void {
    const { disturbances } = endpoint;
    this.#running += 1;
    let open = true;
    let hasResponse = false;
    const end = (response: T | undefined): void => {
      if (!open) return;
      open = false;
      this.#running -= 1;
      cancel();
      done(response);
    };
    const isDisturbed = (): boolean => endpoint.disturbances !== disturbances;
    const cancel = this.#clock.after(timeoutMs + responseGraceMs, () => {
      if (endpoint.alive && !endpoint.paused && !isDisturbed())
        throw new Violation("one response per call", `${endpoint.name} did not respond to: ${describe()}`);
      end(undefined);
    });
    if (!endpoint.alive) {
      this.#clock.after(0, () => end(undefined));
      return;
    }
    endpoint.request(send, (response) => {
      if (hasResponse && !isDisturbed())
        throw new Violation("one response per call", `${endpoint.name} responded twice to: ${describe()}`);
      hasResponse ||= response !== undefined;
      end(response);
    });
  }
}
