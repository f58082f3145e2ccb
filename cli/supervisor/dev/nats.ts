import { randomBytes } from "node:crypto";
import type { NatsServer } from "#transport";
import { restartBackoff } from "../supervisor.ts";
import { natsFolder, natsTokenPath, writeSecret } from "./data.ts";
import { DevFailure } from "./failure.ts";

/** A nats-server that can be restarted on the same port, and that never outlives this process. */
export type ManagedNats = Pick<NatsServer, "url" | "pid" | "exited" | "restart" | "stop">;

export interface NatsDependencies {
  readonly startNats: (options: {
    readonly port: number;
    readonly storeDir: string;
    readonly maxPendingBytes: number;
    readonly configuration: string;
  }) => Promise<ManagedNats>;
  readonly print: (line: string) => void;
}

/** nats-server and the nodes must agree on this limit (R28). */
export const maxPendingBytes: number = 256 * 2 ** 20;

/** The NATS server of a dev cluster. */
export class DevNats {
  readonly #server: ManagedNats;
  readonly #print: NatsDependencies["print"];
  #isWatching = true;
  #timer: NodeJS.Timeout | undefined;

  /** @throws DevFailure */
  static async start(port: number, directory: string, deps: NatsDependencies): Promise<DevNats> {
    const storeDir = natsFolder(directory);
    // Other local users can reach the port, so NATS requires a token. It is new for each run, and only this
    // user can read it.
    const token = randomBytes(32).toString("hex");
    writeSecret(natsTokenPath(directory), token);
    const configuration = `authorization { token: "${token}" }`;
    try {
      const server = await deps.startNats({ port, storeDir, maxPendingBytes, configuration });
      return new DevNats(server, deps.print);
    } catch (error) {
      throw new DevFailure(error instanceof Error ? error.message : String(error));
    }
  }

  private constructor(server: ManagedNats, print: NatsDependencies["print"]) {
    this.#server = server;
    this.#print = print;
  }

  get url(): string {
    return this.#server.url;
  }

  /** Reports the server's exit, and may restart it. */
  watch({ restart }: { readonly restart: boolean }): void {
    void this.#server.exited().then(() => {
      if (!this.#isWatching) return;
      this.#print("nats-server exited");
      if (restart) this.#timer = setTimeout(() => void this.#restart(), restartBackoff.minMs);
    });
  }

  unwatch(): void {
    this.#isWatching = false;
    clearTimeout(this.#timer);
  }

  stop(): Promise<void> {
    return this.#server.stop();
  }

  async #restart(): Promise<void> {
    try {
      await this.#server.restart();
      this.#print(`nats-server restarted, process id ${this.#server.pid}`);
    } catch (error) {
      this.#print(error instanceof Error ? error.message : String(error));
    }
    this.watch({ restart: true });
  }
}
