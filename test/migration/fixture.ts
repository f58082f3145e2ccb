import { join } from "node:path";
import { freePorts } from "#transport/testing/ports";
import { offline } from "../clients/check.ts";
import { type CommandResult, runCommand } from "../support/launcher/command.ts";
import { Dev, devPorts } from "../support/launcher/dev.ts";
import { ManagedProcess } from "../support/launcher/processes.ts";
import { Scope } from "../support/launcher/scope.ts";
import { packTarball, UserProject } from "../support/launcher/user-project.ts";

/** The packed package in a user's project, with a cluster that also serves the APIs of Consul and Redis. */
export class MigrationFixture {
  readonly scope: Scope = new Scope();
  readonly project: UserProject = new UserProject(this.scope, { type: "module" });
  /** The environment of scripts. `OWN_CONSUL` and `OWN_REDIS` are the URLs of the cluster's other APIs. */
  readonly variables: Record<string, string> = { ...offline };
  #servers = 0;

  /** @param tools - npm packages at exact versions */
  async start(...tools: readonly string[]): Promise<void> {
    const { scope, project } = this;
    await project.install(await packTarball(scope, "kvorum"), ...tools);
    const ports = await devPorts(1);
    const consul = `127.0.0.1:${await freePorts(1)}`;
    const redis = `127.0.0.1:${await freePorts(1)}`;
    const flags = ["--nodes", "1", "--consul-http", consul, "--redis", redis];
    const dev = new Dev({ folder: scope.folder(), ports, flags, main: project.bin("kvorum") });
    scope.defer(() => {
      dev.close();
      return dev.process.stop();
    });
    await dev.untilReady();
    Object.assign(this.variables, {
      KVORUM_URL: `http://127.0.0.1:${ports.http}`,
      OWN_CONSUL: `http://${consul}`,
      OWN_REDIS: `redis://${redis}`,
    });
  }

  /** Runs a shell script in the project, up to its first failure. */
  attempt(script: string): Promise<CommandResult> {
    const { folder, environment } = this.project;
    return runCommand("bash", ["-euo", "pipefail", "-c", script], {
      folder,
      environment: { ...environment, ...this.variables },
    });
  }

  /** @returns the output of a script that must succeed */
  async run(script: string): Promise<string> {
    const { code, out, err } = await this.attempt(script);
    if (code !== 0) throw new Error(`${script} exited with ${code}:\n${out}${err}`);
    return out;
  }

  /** Starts a server in the project's folder. @param command - may span lines */
  async serve(command: string, ready: RegExp): Promise<ManagedProcess> {
    const { folder } = this.project;
    const server = new ManagedProcess({
      command: ["sh", "-c", `cd "$0" && exec ${command.replaceAll("\n", " ")}`, folder],
      environment: offline,
      logPath: join(folder, `server-${this.#servers++}.log`),
    });
    this.scope.defer(() => server.kill());
    await server.untilLogged(ready);
    return server;
  }
}
