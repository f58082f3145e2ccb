/** A light load over HTTPS and Redis. Each request has a new TLS connection, and none is retried. @module */
import { readFileSync } from "node:fs";
import { expect } from "vitest";
import type { ManagedProcess } from "../support/launcher/processes.ts";
import { until } from "../support/wait.ts";
import { childOf, type Machine } from "./machine.ts";

const [authorities, results] = ["/root/load-ca.pem", "/root/load.log"];

/** For `node -e PROGRAM FOLDER HOST...`. It logs a line for each write and for the read of it. */
const program = `const fs = require("fs");
const [folder, ...hosts] = process.argv.slice(1);
const token = fs.readFileSync(folder + "/write.token", "utf8").trim();
const http = (host, method, body) => new Promise((resolve, reject) => {
  const options = { method, agent: false, ca: fs.readFileSync("${authorities}"), headers: { authorization: "Bearer " + token } };
  require("https").request("https://" + host + ":7401/v1/kv/load", options, (response) =>
    require("stream/consumers").text(response).then((text) => (response.statusCode < 300 ? resolve : reject)(text), reject),
  ).on("error", reject).end(body);
});
const redis = (host, command) => new Promise((resolve, reject) => {
  const socket = require("tls").connect({ host, port: 6379, ca: fs.readFileSync("${authorities}") });
  socket.write(["AUTH " + token, command, "QUIT", ""].join("\\r\\n"));
  require("stream/consumers").text(socket).then((text) => (/^-/m.test(text) ? reject(text) : resolve(text.split("\\r\\n")[2])), reject);
});
const run = async (name, write, read) => {
  for (let i = 0; ; i++) {
    const outcome = await write(hosts[i % hosts.length], "v" + i)
      .then(() => read(hosts[(i + 1) % hosts.length]))
      .then((value) => (value === "v" + i ? "ok" : "read " + value), (error) => JSON.stringify(String(error)));
    fs.appendFileSync("${results}", name + " " + outcome + "\\n");
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
};
run("http", (host, value) => http(host, "PUT", value), (host) => http(host, "GET"));
run("redis", (host, value) => redis(host, "SET load-redis " + value), (host) => redis(host, "GET load-redis"));`;

export class Load {
  readonly #machine: Machine;
  readonly #folder: string;
  #process: ManagedProcess | undefined;
  #checked = 0;

  private constructor(machine: Machine, folder: string) {
    this.#machine = machine;
    this.#folder = folder;
  }

  /** @param folder - the cluster's folder on that machine */
  static async start(machine: Machine, folder: string, hosts: readonly string[]): Promise<Load> {
    const load = new Load(machine, folder);
    await load.trust();
    machine.write(results, "");
    load.#process = machine.spawn(["node", "-e", program, folder, ...hosts]);
    await load.check();
    return load;
  }

  /** Gives the load the folder's present `ca.pem`, as an operator gives it to an application. */
  async trust(): Promise<void> {
    await this.#machine.sh(
      `cp ${this.#folder}/ca.pem ${authorities}.new; mv ${authorities}.new ${authorities}`,
    );
  }

  /**
   * Waits for further requests of both protocols, and asserts that none has failed since the last call.
   * @returns their number, as text
   */
  async check(): Promise<string> {
    const lines = (): string[] => readFileSync(this.#machine.path(results), "utf8").split("\n").slice(0, -1);
    const from = lines().length;
    await until("the load has called every host again", () => {
      const added = lines().slice(from);
      return ["http", "redis"].every((name) => added.filter((line) => line.startsWith(name)).length > 3);
    });
    const fresh = lines().slice(this.#checked);
    this.#checked += fresh.length;
    expect(fresh.filter((line) => !/^\w+ ok$/.test(line))).toEqual([]);
    return `${fresh.length * 2} requests, none failed`;
  }

  async stop(): Promise<void> {
    if (this.#process?.running === true) process.kill(childOf(this.#process.pid));
    await this.#process?.exited;
  }
}
