import { join } from "node:path";
import { freePorts } from "#transport/testing/ports";
import { HttpClient } from "../client/http.ts";
import { until } from "../wait.ts";
import { ManagedProcess, processesNaming } from "./processes.ts";
import { assertBuilt, kvorumMain } from "./root.ts";

export interface DevPorts {
  readonly http: number;
  readonly nats: number;
}

export async function devPorts(nodes = 3): Promise<DevPorts> {
  const http = await freePorts(nodes + 1);
  return { http, nats: http + nodes };
}

export interface DevOptions {
  /** The cluster's data goes into its subfolder `data`. */
  readonly folder: string;
  readonly ports: DevPorts;
  readonly flags?: readonly string[];
  /** The arguments after `--`. */
  readonly command?: readonly string[];
  /** The `kvorum` command of another build. */
  readonly main?: string;
  readonly environment?: Readonly<Record<string, string>>;
}

/** `kvorum dev` as a process. */
export class Dev {
  readonly data: string;
  readonly lines: string[] = [];
  readonly process: ManagedProcess;
  readonly clients: readonly HttpClient[];

  constructor({ folder, ports, flags = [], command = [], environment = {}, main = kvorumMain }: DevOptions) {
    assertBuilt();
    this.data = join(folder, "data");
    this.process = new ManagedProcess({
      command: [
        ...[process.execPath, main, "dev", "--data", this.data],
        ...["--http-port", `${ports.http}`, "--nats-port", `${ports.nats}`, ...flags],
        ...(command.length === 0 ? [] : ["--", ...command]),
      ],
      environment,
      logPath: join(folder, "dev.log"),
      onLine: (line) => this.lines.push(line),
    });
    // `devPorts` reserves a port for each node, directly below that of NATS.
    const nodes = ports.nats - ports.http;
    this.clients = Array.from({ length: nodes }, (_, i) => new HttpClient(`n${i + 1}`, ports.http + i));
  }

  get ready(): boolean {
    return this.lines.some((line) => line.startsWith("ready"));
  }

  async untilReady(limitMs = 120_000): Promise<void> {
    await until(
      "dev is ready",
      () => this.ready || !this.process.running,
      // The limit is generous, because `kvorum dev` reports a stuck node better than a timeout here would.
      { limitMs },
    );
    if (!this.ready)
      throw new Error(`dev exited before it was ready: ${[...this.lines, this.process.logTail].join("\n")}`);
  }

  /** The ids of all its processes, including its own. */
  pids(): readonly number[] {
    return processesNaming(this.data).map(({ pid }) => pid);
  }

  close(): void {
    for (const client of this.clients) client.close();
  }
}
