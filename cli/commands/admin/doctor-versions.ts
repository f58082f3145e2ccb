/**
 * The checks of `kvorum doctor` for the versions of Node and nats-server. They repeat the advice of
 * docs/reference/platforms.md and docs/guides/deployment.md.
 * @module
 */
import { execFileSync } from "node:child_process";
import { findNatsServer } from "#transport";
import type { Scrape } from "./doctor-metrics.ts";
import type { Finding } from "./doctor-placement.ts";

interface Software {
  readonly name: string;
  /** Captures the version in a server's metrics. */
  readonly sample: RegExp;
  /** The advice applies to the versions before this one. */
  readonly advisedMin: string;
  readonly advice: string;
}

const node: Software = {
  name: "Node",
  sample: /^kvorum_process_nodejs_info\{version="([\w.+-]+)"\}/m,
  advisedMin: "26",
  advice: "this release needs Node 26 or newer",
};
const nats: Software = {
  name: "nats-server",
  sample: /^kvorum_transport_server_info\{version="([\w.+-]+)"\}/m,
  advisedMin: "2.10.27",
  advice: "a node that reads slowly can delay others and cause elections: prefer 2.10.27 or newer",
};

function isBefore(version: string, other: string): boolean {
  return version.localeCompare(other, "en", { numeric: true }) < 0;
}

/** Whether a version of nats-server on this machine gets a warning. */
type NeedsAdvice = (version: string) => boolean;

/**
 * A nats-server whose version a server uses too gets its warning from `serverVersionFindings`.
 * @param isDevelopment - a development cluster gets no advice, because it runs on whatever is installed
 */
export function machineVersionFindings(scrapes: readonly Scrape[], isDevelopment: boolean): Finding[] {
  const needsAdvice: NeedsAdvice = (version) =>
    !isDevelopment &&
    isBefore(version, nats.advisedMin) &&
    !scrapes.some(({ metrics }) => nats.sample.exec(metrics)?.[1] === version);
  return [nodeFinding(process.versions.node), natsFinding(needsAdvice)];
}

function nodeFinding(version: string): Finding {
  const detail = `${version} (${node.advisedMin} or newer is required)`;
  return { check: "node", verdict: isBefore(version, node.advisedMin) ? "failed" : "ok", detail };
}

function natsFinding(needsAdvice: NeedsAdvice): Finding {
  const check = "nats-server";
  const path = findNatsServer();
  // Only dev and a machine that runs NATS itself need it.
  if (path === undefined) return { check, verdict: "warning", detail: "not found: kvorum dev needs it" };
  try {
    const text = execFileSync(path, ["--version"], { encoding: "utf8", timeout: 5000 }).trim();
    const [version] = /\d+\.\d+\.\d+/.exec(text) ?? [];
    if (version === undefined || !needsAdvice(version))
      return { check, verdict: "ok", detail: `${path} ${text}` };
    return { check, verdict: "warning", detail: `${path} ${text} on this machine: ${nats.advice}` };
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return { check, verdict: "failed", detail: `${path}: ${reason}` };
  }
}

/** One finding for each version in use. */
export function serverVersionFindings(scrapes: readonly Scrape[]): Finding[] {
  return [node, nats].flatMap(({ name, sample, advisedMin, advice }) => {
    const hostsByVersion = new Map<string, readonly string[]>();
    for (const { host, metrics } of scrapes) {
      const version = sample.exec(metrics)?.[1];
      if (version !== undefined) hostsByVersion.set(version, [...(hostsByVersion.get(version) ?? []), host]);
    }
    return [...hostsByVersion].map(([version, hosts]): Finding => {
      const detail = `${name} ${version}, used by ${hosts.join(", ")}`;
      return isBefore(version, advisedMin)
        ? { check: "versions", verdict: "warning", detail: `${detail}: ${advice}` }
        : { check: "versions", verdict: "ok", detail };
    });
  });
}
