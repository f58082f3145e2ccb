import assert from "node:assert/strict";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { freePorts } from "#transport/testing/ports";
import { runCommand } from "../support/launcher/command.ts";
import type { ManagedProcess } from "../support/launcher/processes.ts";
import { until } from "../support/wait.ts";
import { type Check, consulEntry, start, type Target } from "./check.ts";
import { patroniProgram, postgresFolder } from "./programs.ts";

/** PostgreSQL does not run as root. */
const asUser =
  process.getuid?.() === 0 ? ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"] : [];
const slowly = { limitMs: 120_000, everyMs: 250 };

interface Member {
  readonly name: string;
  readonly process: ManagedProcess;
  readonly data: string;
  readonly port: number;
}

/** Two Patroni members elect a leader. It is killed before it can resign, so its session must expire. */
export const patroniFailover: Check = () => {
  const [patroni, bin] = [patroniProgram(), postgresFolder()];
  return async (target) => {
    const { folder, passed } = target;
    chmodSync(dirname(folder), 0o755);
    chmodSync(folder, 0o777);
    const firstPort = await freePorts(4);
    const members = ["one", "two"].map((name, i): Member => {
      const [path, data, port] = [join(folder, `${name}.yml`), join(folder, name), firstPort + 2 * i];
      // JSON is valid YAML.
      writeFileSync(path, JSON.stringify(configuration(target, { name, data, port }, bin)));
      return { name, data, port, process: start(target, name, [...asUser, patroni, path], { HOME: folder }) };
    });
    const sql = async ({ port }: Member, statement: string): Promise<string> => {
      const args = ["-h", "127.0.0.1", "-p", `${port}`, "-U", "postgres", "-XAtc", statement];
      const { code, out, err } = await runCommand(join(bin, "psql"), args, { folder });
      assert.equal(code, 0, err);
      return out.trim();
    };
    const leader = async (): Promise<Member | undefined> => {
      const name = Buffer.from(
        (await consulEntry(target, "service/demo/leader"))?.Value ?? "",
        "base64",
      ).toString();
      return members.find((member) => member.name === name);
    };

    const first = await until("Patroni has elected a leader", leader, slowly);
    const second = members.find((member) => member !== first);
    assert.ok(second !== undefined);
    await until(
      "the leader accepts a write",
      () => sql(first, "CREATE TABLE facts AS SELECT 42 AS n"),
      slowly,
    );
    await until(
      "the replica has the write",
      async () => (await sql(second, "SELECT n FROM facts")) === "42",
      slowly,
    );
    assert.equal(await sql(second, "SELECT pg_is_in_recovery()"), "t");
    passed(`member ${first.name} was elected, and member ${second.name} replicates from it`);

    const postmaster = Number.parseInt(readFileSync(join(first.data, "postmaster.pid"), "utf8"), 10);
    await first.process.kill();
    process.kill(postmaster, "SIGQUIT");
    await until("the replica has become the leader", async () => (await leader()) === second, slowly);
    await until("the new leader accepts a write", () => sql(second, "INSERT INTO facts VALUES (43)"), slowly);
    assert.equal(await sql(second, "SELECT sum(n) FROM facts"), "85");
    assert.equal(await consulEntry(target, `service/demo/members/${first.name}`), undefined);
    passed(`after ${first.name} was killed, its session expired and ${second.name} took over with the data`);
  };
};

function configuration(
  { consul, folder }: Target,
  { name, data, port }: Omit<Member, "process">,
  bin: string,
): object {
  const [listen, api] = [`127.0.0.1:${port}`, `127.0.0.1:${port + 1}`];
  return {
    scope: "demo",
    name,
    consul: { host: consul },
    restapi: { listen: api, connect_address: api },
    watchdog: { mode: "off" },
    bootstrap: {
      dcs: { ttl: 20, loop_wait: 2, retry_timeout: 5 },
      initdb: [{ auth: "trust" }, "no-sync"],
    },
    postgresql: {
      listen,
      connect_address: listen,
      data_dir: data,
      bin_dir: bin,
      pgpass: join(folder, `${name}.pgpass`),
      authentication: {
        superuser: { username: "postgres" },
        replication: { username: "replicator", password: "test" },
      },
      basebackup: [{ checkpoint: "fast" }],
      parameters: { unix_socket_directories: folder, shared_buffers: "16MB", fsync: "off" },
    },
  };
}
