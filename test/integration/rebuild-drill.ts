/** The runbook of docs/guides/rebuild.md, under running clients. @module */
import { rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import { Kvorum, KvorumError, type Live } from "#client";
import { Cluster } from "../support/launcher/cluster.ts";
import { runCommand } from "../support/launcher/command.ts";
import { ManagedProcess } from "../support/launcher/processes.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";

const adminToken = "an-administrator-s-file-token";
const accounts = Array.from({ length: 8 }, (_, i) => `accounts/${i}`);
const balance = 100;
/** The pause after each transfer and each job that is added. The counter is cheaper, and runs faster. */
const pauseMs = 400;
const counterPauseMs = 80;

/** A bank, an invoice counter, a producer and two queue workers, which run until they are stopped. */
class Application {
  readonly kv: Kvorum;
  readonly counts = { transfers: 0, jobs: 0, closed: 0 };
  /** The acknowledged values of the counter, in order. */
  readonly invoices: { readonly value: number; readonly revision: number }[] = [];
  /** What has ended a loop or a worker. */
  readonly failures: unknown[] = [];
  readonly #control = new AbortController();
  readonly #running: Promise<unknown>[] = [];

  constructor(urls: string[], token: string) {
    this.kv = new Kvorum({ urls, token });
  }

  start(): void {
    const { kv, counts } = this;
    const { signal } = this.#control;
    const queue = kv.queue("mails");
    this.#repeat(pauseMs, async (round) => {
      const [from = "", to = ""] = [accounts[round % 8], accounts[(round + 3) % 8]];
      await kv.transaction(async (tx) => {
        const [source, target] = await Promise.all([tx.get(from), tx.get(to)]);
        if (!source || !target) throw new Error("an account is missing");
        tx.put(from, String(Number(source.value) - (round % 5)));
        tx.put(to, String(Number(target.value) + (round % 5)));
      });
      counts.transfers += 1;
    });
    this.#repeat(counterPauseMs, async () => {
      this.invoices.push(await kv.keyspace("billing").increment("invoices"));
    });
    this.#repeat(pauseMs, () => queue.add("hello"));
    for (let i = 0; i < 2; i++) {
      const working = queue.work(
        async (job) => {
          await job.complete((tx) => tx.increment("sent"));
          counts.jobs += 1;
        },
        { signal, ttl: "3s", onError: () => {} },
      );
      this.#running.push(working.catch((error: unknown) => this.failures.push(error)));
    }
  }

  async stop(): Promise<void> {
    this.#control.abort();
    await Promise.all(this.#running);
  }

  /** Only a retryable error or an unknown outcome is survived, as in an application. */
  #repeat(everyMs: number, step: (round: number) => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      for (let round = 0; !this.#control.signal.aborted; round++) {
        await step(round).catch((error: unknown) => {
          if (!KvorumError.is(error) || !(error.retryable || error.outcome === "unknown")) throw error;
          if (error.message.includes("closed to clients")) this.counts.closed += 1;
        });
        await delay(everyMs);
      }
    };
    this.#running.push(loop().catch((error: unknown) => this.failures.push(error)));
  }
}

function valuesOf(map: Live<unknown>): Record<string, number> {
  return Object.fromEntries([...map].map(([key, { value }]) => [key, Number(value)]));
}

const sumOf = (values: Record<string, number>): number => Object.values(values).reduce((a, b) => a + b, 0);

/**
 * Destroys three nodes under an application that uses a stored token, and rebuilds them at their address.
 * @param place - the directory or the S3 path that gets the archives
 * @param more - variables for every command
 */
export async function rebuildDrill(
  place: string,
  more: Readonly<Record<string, string>> = {},
): Promise<void> {
  const scope = new Scope();
  onTestFinished(() => scope.end());
  const folder = scope.folder();
  const tokenFile = join(folder, "tokens");
  writeFileSync(tokenFile, `${adminToken} admin\n`, { mode: 0o600 });
  const commonFlags = [
    "--bootstrap-expect",
    "3",
    "--shards",
    "2",
    "--start-closed",
    "--token-file",
    tokenFile,
  ];
  const cluster = await Cluster.start({ folder, commonFlags, defer: (end) => scope.defer(end) });
  const urls = cluster.clients.map(({ port }) => `http://127.0.0.1:${port}`);
  const environment = { KVORUM_URL: urls.join(), KVORUM_TOKEN: adminToken, ...more };
  const kvorum = async (...args: string[]) => {
    const { code, out, err } = await runCommand(process.execPath, [kvorumMain, ...args, "--json"], {
      folder,
      environment,
    });
    expect(code, err).toBe(0);
    return JSON.parse(out);
  };
  const untilReady = () => Promise.all(cluster.members.map((member) => member.untilReady()));
  await untilReady();
  await kvorum("open");

  const { admin } = new Kvorum({ urls, token: adminToken, timeout: "1m" });
  await admin.createKeyspace({ name: "billing", shards: 1 });
  const { secret = "" } = await admin.createToken({ name: "app", grants: [{ role: "write" }] });
  const app = new Application(urls, secret);
  const { kv, counts, invoices } = app;
  for (const key of accounts) await kv.put(key, String(balance), { timeout: "1m" });
  const [archive, nextArchive] = [`${place}/lost`, `${place}/rebuilt`];
  const archiveTo = (destination: string): ManagedProcess => {
    const command = [process.execPath, kvorumMain, "backup", destination, "--follow"];
    const archiver = new ManagedProcess({
      command,
      environment,
      logPath: join(folder, `${basename(destination)}.log`),
    });
    scope.defer(() => archiver.kill());
    return archiver;
  };
  const untilArchived = (destination: string, { revision }: { readonly revision: number }) =>
    until(`${destination} has ${revision}`, async () => {
      const { ranges } = await kvorum("backup", "verify", destination);
      return ranges.at(-1).to >= revision;
    });
  const archiver = archiveTo(archive);
  app.start();
  scope.defer(() => app.stop());
  const maps = [
    await kv.live({ prefix: "accounts/" }, { timeout: "1m" }),
    await kv.live({ prefix: "accounts/" }, { timeout: "1m", consistent: true }),
  ] as const;
  const wrongStates: unknown[] = [];
  for (const map of maps) {
    scope.defer(() => map.close());
    map.onChange(() => {
      const isWhole = map.size === accounts.length && (map === maps[0] || sumOf(valuesOf(map)) === 800);
      if (!isWhole) wrongStates.push(valuesOf(map));
    });
  }
  await until(
    "the application runs",
    () => counts.jobs > 10 && counts.transfers > 10 && invoices.length > 70,
  );
  const archived = invoices.at(-1)!;
  await untilArchived(archive, archived);

  await Promise.all([archiver.kill(), ...cluster.members.map((member) => member.kill())]);
  for (const { name } of cluster.members) rmSync(join(folder, name), { recursive: true });
  await until("the maps have lost the cluster", () => maps.every(({ status }) => status === "reconnecting"));
  const lastStates = maps.map(valuesOf);
  for (const member of cluster.members) member.start();
  await untilReady();
  // A deployment starts its archiver with the nodes.
  archiveTo(nextArchive);
  await until("calls have failed at the closed cluster", () => counts.closed >= 3);
  const [lost, before] = [invoices.splice(0), { ...counts }];
  expect(maps.map(valuesOf)).toEqual(lastStates);
  expect(maps.map(({ status }) => status)).toEqual(["reconnecting", "reconnecting"]);

  expect(await kvorum("rebuild", archive)).toMatchObject({ tokens: 1, not_restored: [] });
  await until("the application runs again", () => {
    if (app.failures.length > 0) return true;
    return counts.jobs > before.jobs + 5 && counts.transfers > before.transfers + 5 && invoices.length > 20;
  });
  expect(app.failures).toEqual([]);
  expect(invoices[0]?.value).toBeGreaterThan(archived.value);
  expect(invoices[0]?.revision).toBeGreaterThan(lost.at(-1)!.revision);
  await app.stop();
  await untilArchived(nextArchive, invoices.at(-1)!);

  const stored: Record<string, number> = {};
  for (const key of accounts) stored[key] = Number((await kv.get(key))?.value);
  expect(sumOf(stored)).toBe(accounts.length * balance);
  await expect.poll(() => maps.map(valuesOf), { timeout: 60_000 }).toEqual([stored, stored]);
  expect([wrongStates, app.failures]).toEqual([[], []]);

  // The jobs that were running at the loss return too.
  const queue = kv.queue("mails");
  const control = new AbortController();
  const working = queue.work(() => {}, { signal: control.signal, concurrency: 8 });
  await until("no job is left", async () => {
    const { waiting, active, delayed } = await queue.counts();
    return waiting + active + delayed === 0;
  }).finally(() => control.abort());
  await working;
}
