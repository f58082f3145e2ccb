/** The ways to run the suite: as a script, in a Worker and in a page. @module */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "vite";
import { freePorts } from "#transport/testing/ports";
import { launchChromium } from "../support/launcher/chromium.ts";
import { ManagedProcess } from "../support/launcher/processes.ts";
import type { Scope } from "../support/launcher/scope.ts";
import type { UserProject } from "../support/launcher/user-project.ts";
import { until } from "../support/wait.ts";
import type { App, Settings } from "./app.ts";
import { authorityPath, serveRevision } from "./servers.ts";
import { type CheckResult, runSuite } from "./suite.ts";

export interface Target {
  readonly scope: Scope;
  /** It has the package, the runtimes, `app.js` and `suite.js`. */
  readonly project: UserProject;
  /** The cluster allows this origin. */
  readonly pageUrl: string;
  readonly settings: Settings;
}

export interface Report {
  readonly version: string;
  readonly results: readonly CheckResult[];
}

export type Host = (target: Target) => Promise<Report>;

/** Writes `entry.js`, in which `code` can use `app` and `run`. */
function writeEntry({ project, settings }: Target, code: string): void {
  const entry = `
    import { App } from "./app.js";
    import { runSuite } from "./suite.js";
    const app = new App(${JSON.stringify(settings)});
    const run = () => runSuite((method, id) => app[method](id));
    ${code}`;
  project.write("entry.js", entry);
}

/** Bundlers for Workers differ in whether they apply the package's `browser` field. */
type Platform = "browser" | "server";

/** Bundles `entry.js` into `out/entry.js`. */
async function bundle({ folder }: UserProject, platform: Platform): Promise<void> {
  const lib = { entry: "entry.js", formats: ["es" as const], fileName: "entry" };
  await build({
    root: folder,
    configFile: false,
    logLevel: "error",
    ssr: { noExternal: true, resolve: { conditions: ["workerd", "worker"] } },
    build: { lib, outDir: "out", minify: false, ssr: platform === "server" },
  });
}

async function versionOf(project: UserProject, program: string): Promise<string> {
  return /\d[\d.-]+/.exec(await project.run([program, "--version"]))?.[0] ?? "";
}

/** The process must exit by itself, which an idle connection or a timer could prevent. */
export function asScript(program: string, ...args: readonly string[]): Host {
  return async (target) => {
    const { project } = target;
    writeEntry(target, "console.log(JSON.stringify(await run()));");
    // Each runtime gets the variable that its own `fetch` reads.
    const variables =
      program === "deno"
        ? { DENO_CERT: authorityPath, DENO_DIR: join(project.folder, ".deno") }
        : { NODE_EXTRA_CA_CERTS: authorityPath };
    const run: RunEntry = (more) => project.run([program, ...args, "entry.js"], { ...variables, ...more });
    const results: CheckResult[] = JSON.parse(await run({}));
    if (program === "bun" || program === "deno") results.push(await checkProxy(target, program, run));
    return { version: await versionOf(project, program), results };
  };
}

type RunEntry = (variables: Readonly<Record<string, string>>) => Promise<string>;

/** Deno gets a proxy that the program may not read. In Bun, the program sets it after loading the client. */
async function checkProxy({ scope, project }: Target, program: string, run: RunEntry): Promise<CheckResult> {
  const [url, proxy] = [await serveRevision(scope, 1), await serveRevision(scope, 2)];
  const variables = { HTTP_PROXY: proxy, http_proxy: proxy, NO_PROXY: "", no_proxy: "" };
  const entry = `
    import { Kvorum } from "kvorum";
    const kv = new Kvorum("${url}");
    if ("Bun" in globalThis) Object.assign(process.env, ${JSON.stringify(variables)});
    const puts = [await kv.put("a", 1), await kv.put("a", 1)];
    console.log(puts.map(({ revision }) => revision).join());`;
  project.write("entry.js", entry);
  const revisions = await run(program === "deno" ? variables : {});
  const name = "the proxy of HTTP_PROXY";
  return revisions.trim() === "2,2" ? { name } : { name, error: "a write bypassed the proxy" };
}

export const inPage: Host = async (target) => {
  const { project, pageUrl } = target;
  writeEntry(target, "globalThis.run = run;");
  await bundle(project, "browser");
  const browser = await launchChromium();
  try {
    const page = await browser.newPage();
    await page.goto(pageUrl);
    await page.addScriptTag({ path: join(project.folder, "out/entry.js"), type: "module" });
    await page.waitForFunction('"run" in globalThis');
    return { version: browser.version(), results: await page.evaluate<CheckResult[]>("run()") };
  } finally {
    await browser.close();
  }
};

/** These methods hold nothing on the servers for long, as a lock would. */
const cancellable: readonly (keyof App)[] = ["keys", "batches", "transactions", "collections", "producer"];
const cancelMs = 100;

const workerCode = `
  export default {
    fetch(request) {
      const [, method, id] = new URL(request.url).pathname.split("/");
      if (!method) return new Response();
      return app[method](id).then(() => new Response(), (error) => new Response(error, { status: 500 }));
    },
  };`;

/** The Worker can reach only loopback. */
function workerConfig(port: number, date: string, flags: readonly string[]): string {
  return `
    using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "app", worker = (
          modules = [(name = "entry.js", esModule = embed "out/entry.js")],
          compatibilityDate = "${date}",
          compatibilityFlags = ${JSON.stringify(flags)})),
        (name = "internet", network = (allow = ["127.0.0.1/32"]))],
      sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "app")]);`;
}

/** Each request of the suite is an HTTP request to one Worker. @param date - its compatibility date */
export function inWorker(platform: Platform, date: string, ...flags: readonly string[]): Host {
  return async (target) => {
    const { scope, project } = target;
    const port = await freePorts(1);
    const url = `http://127.0.0.1:${port}`;
    writeEntry(target, workerCode);
    await bundle(project, platform);
    project.write("worker.capnp", workerConfig(port, date, flags));
    const logPath = join(scope.folder(), "workerd.log");
    const command = [project.bin("workerd"), "serve", "--verbose", join(project.folder, "worker.capnp")];
    const workerd = new ManagedProcess({ command, logPath });
    scope.defer(() => workerd.kill());
    await until("the Worker responds", async () => !workerd.running || (await fetch(url)).ok);
    workerd.assertAlive();
    const results = await runSuite(async (method, id) => {
      // The caller of a twin request disconnects, so that workerd cancels it in the middle of its calls.
      if (cancellable.includes(method))
        fetch(`${url}/${method}/cancelled-${id}`, { signal: AbortSignal.timeout(cancelMs) }).catch(() => {});
      const response = await fetch(`${url}/${method}/${id}`);
      assert.ok(response.ok, await response.text());
    });
    // A retry can hide that a request has used what belongs to another.
    const [error] =
      /.*(different request|request that has since ended).*/.exec(readFileSync(logPath, "utf8")) ?? [];
    if (error !== undefined) results.push({ name: "the log of workerd", error });
    return { version: await versionOf(project, "workerd"), results };
  };
}
