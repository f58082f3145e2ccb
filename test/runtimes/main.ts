/**
 * `main.js [NAME...]` installs the packed package outside the checkout, and runs one suite in each runtime
 * against a real cluster of three nodes.
 * @module
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import process from "node:process";
import { Kvorum } from "#client";
import { freePorts } from "#transport/testing/ports";
import { Dev, devPorts } from "../support/launcher/dev.ts";
import { runScript, type Scope } from "../support/launcher/scope.ts";
import { packTarball, UserProject } from "../support/launcher/user-project.ts";
import type { Settings } from "./app.ts";
import { asScript, type Host, inPage, inWorker, type Report, type Target } from "./hosts.ts";
import { serveEmptyPage, servePuts, serveTls } from "./servers.ts";

/** docs/reference/platforms.md lists these versions. */
const tools = ["bun@1.5.0", "deno@2.9.6", "workerd@1.20261217.1"];

interface Runtime extends Pick<Settings, "watches" | "refusedOutcome"> {
  readonly name: string;
  readonly host: Host;
  readonly usesTls?: boolean;
}

const overNodeHttp = { watches: 300, refusedOutcome: "not_applied" } as const;
/** The `fetch` of Bun and Deno resends requests, and Bun's allows 256 at once. */
const overFetch = { watches: 200, refusedOutcome: "unknown" } as const;
/** A browser has six connections for an address, and a deployed Worker six for a request. */
const sandboxed = { watches: 5, refusedOutcome: "unknown" } as const;
const bun = asScript("bun", "--no-install");
const deno = asScript("deno", "run", "--allow-net=127.0.0.1");

const runtimes: readonly Runtime[] = [
  { name: "node", host: asScript(process.execPath), ...overNodeHttp },
  { name: "bun", host: bun, ...overFetch },
  { name: "bun-tls", host: bun, usesTls: true, ...overFetch },
  { name: "deno", host: deno, ...overFetch },
  { name: "deno-tls", host: deno, usesTls: true, ...overFetch },
  { name: "workerd", host: inWorker("browser", "2026-01-01"), ...sandboxed },
  { name: "workerd-2024", host: inWorker("server", "2024-01-01"), ...sandboxed },
  { name: "workerd-nodejs", host: inWorker("server", "2026-01-01", "nodejs_compat"), ...sandboxed },
  { name: "chromium", host: inPage, ...sandboxed },
];

/** A server stops on a new or a reused connection, with the built-in transport or the option `fetch`. */
const crashes = [0, 2].flatMap((puts) => [false, true].map((usesFetch) => ({ puts, usesFetch })));

const say = (line: string): void => void process.stdout.write(`${line}\n`);

interface Fixture extends Omit<Target, "settings"> {
  readonly urls: readonly string[];
}

async function setUp(scope: Scope): Promise<Fixture> {
  const project = new UserProject(scope, { type: "module" });
  await project.install(await packTarball(scope, "kvorum"), ...tools);
  for (const file of ["app.js", "suite.js"])
    project.write(file, readFileSync(new URL(file, import.meta.url), "utf8"));
  const pageUrl = await serveEmptyPage(scope);
  const ports = await devPorts();
  const flags = ["--cors-origin", pageUrl];
  const dev = new Dev({ folder: scope.folder(), ports, flags, main: project.bin("kvorum") });
  scope.defer(() => {
    dev.close();
    return dev.process.stop();
  });
  await dev.untilReady();
  const urls = dev.clients.map((_, i) => `http://127.0.0.1:${ports.http + i}`);
  return { scope, project, pageUrl, urls };
}

async function runIn({ name, host, usesTls, ...expected }: Runtime, fixture: Fixture): Promise<Report> {
  const { scope, urls } = fixture;
  await new Kvorum(urls).admin.createKeyspace({ name });
  const settings = {
    ...expected,
    keyspace: name,
    urls: usesTls ? await Promise.all(urls.map((url) => serveTls(scope, url))) : urls,
    refusingUrl: `${usesTls ? "https" : "http"}://127.0.0.1:${await freePorts(1)}`,
    crashing: await Promise.all(
      crashes.map(async (one) => ({ ...one, url: await servePuts(scope, one.puts) })),
    ),
  };
  try {
    return await host({ ...fixture, settings });
  } catch (error) {
    return { version: "", results: [{ name: "the program runs", error: `${error}` }] };
  }
}

async function runAll(scope: Scope, selected: readonly Runtime[]): Promise<void> {
  const fixture = await setUp(scope);
  const failed: string[] = [];
  for (const runtime of selected) {
    const { version, results } = await runIn(runtime, fixture);
    const failures = results.filter(({ error }) => error !== undefined);
    say(`${runtime.name} ${version}: ${results.length - failures.length} of ${results.length} checks passed`);
    for (const { name, error } of failures) say(`  FAILED ${name}: ${error}`);
    if (failures.length > 0) failed.push(runtime.name);
  }
  assert.ok(failed.length === 0, `the suite failed in ${failed.join(", ")}`);
}

function runtimeNamed(given: string): Runtime {
  const runtime = runtimes.find(({ name }) => name === given);
  assert.ok(
    runtime,
    `unknown runtime ${given}: expected one of ${runtimes.map(({ name }) => name).join(", ")}`,
  );
  return runtime;
}

const named = process.argv.slice(2).map(runtimeNamed);
await runScript("runtimes", (scope) => runAll(scope, named.length > 0 ? named : runtimes));
