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

const nodeRequiredMin = "20.19";
const node: Software = {
  name: "Node",
  sample: /^kvorum_process_nodejs_info\{version="([\w.+-]+)"\}/m,
  advisedMin: "22",
  advice: "it is supported, but gets no security updates: prefer Node 22 or newer",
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

/** Whether a version on this machine gets a warning. */
type NeedsAdvice = (software: Software, version: string) => boolean;

/**
 * A version that a server uses too gets its warning from `serverVersionFindings`.
 * @param isDevelopment - a development cluster gets no advice, because it runs on whatever is installed
 */
export function machineVersionFindings(scrapes: readonly Scrape[], isDevelopment: boolean): Finding[] {
  const needsAdvice: NeedsAdvice = ({ sample, advisedMin }, version) =>
    !isDevelopment &&
    isBefore(version, advisedMin) &&
    !scrapes.some(({ metrics }) => sample.exec(metrics)?.[1] === version);
  return [nodeFinding(process.versions.node, needsAdvice), natsFinding(needsAdvice)];
}

function nodeFinding(version: string, needsAdvice: NeedsAdvice): Finding {
  const check = "node";
  const detail = `${version} (${nodeRequiredMin} or newer is required)`;
  if (isBefore(version, nodeRequiredMin)) return { check, verdict: "failed", detail };
  if (!needsAdvice(node, version)) return { check, verdict: "ok", detail };
  return { check, verdict: "warning", detail: `${version} on this machine: ${node.advice}` };
}

function natsFinding(needsAdvice: NeedsAdvice): Finding {
  const check = "nats-server";
  const path = findNatsServer();
  // Only dev and a machine that runs NATS itself need it.
  if (path === undefined) return { check, verdict: "warning", detail: "not found: kvorum dev needs it" };
  try {
    const text = execFileSync(path, ["--version"], { encoding: "utf8", timeout: 5000 }).trim();
    const [version] = /\d+\.\d+\.\d+/.exec(text) ?? [];
    if (version === undefined || !needsAdvice(nats, version))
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
