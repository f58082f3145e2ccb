/**
 * `kvorum dev add`, which has the supervisor of a running dev cluster start another node. The two processes
 * communicate through the data directory: this one creates a request file, and the supervisor polls for it.
 * @module
 */
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { errorCode } from "#proto/responses";
import { devNodesMax } from "../../args/flags.ts";
import { portsInUse } from "../../machine/ports.ts";
import { nodePaths, readRunningMarker } from "./data.ts";
import { DevFailure } from "./failure.ts";
import { httpFetch, readyPollMs } from "./ready.ts";

const readyLimitMs = 60_000;

export interface AddedNode {
  readonly name: string;
  readonly url: string;
}

/**
 * Resolves after the node has joined and is ready.
 * @throws DevFailure if no dev cluster runs in the directory, or the node cannot start
 */
export async function addDevNode(directory: string): Promise<AddedNode> {
  const { nodes, httpPort } = readRunningMarker(directory);
  if (httpPort === undefined) throw new DevFailure("the dev cluster is still starting: wait, or restart it");
  if (nodes >= devNodesMax) throw new DevFailure(`a dev cluster can start at most ${devNodesMax} nodes`);
  const name = `n${nodes + 1}`;
  const port = httpPort + nodes;
  if (port > 65_535 || (await portsInUse([port])).length > 0)
    throw new DevFailure(`${name} needs port ${port} on 127.0.0.1, which is not free`);
  const node = { name, url: `http://127.0.0.1:${port}` };
  requestStart(directory, name);
  await untilReady(directory, node);
  return node;
}

/** The file is created exclusively and stays, so that two concurrent commands never report the same node. */
function requestStart(directory: string, name: string): void {
  try {
    writeFileSync(nodePaths(directory, name).startRequest, "", { flag: "wx" });
  } catch (error) {
    const code = errorCode(error);
    throw new DevFailure(
      code === "EEXIST"
        ? `another command is adding ${name}: try again`
        : `cannot write to ${directory}: ${code}`,
    );
  }
}

async function untilReady(directory: string, { name, url }: AddedNode): Promise<void> {
  const fetch = httpFetch(undefined);
  const { log } = nodePaths(directory, name);
  const endMs = performance.now() + readyLimitMs;
  while ((await fetch(`${url}/readyz`))?.ok !== true) {
    if (readRunningMarker(directory).removed?.includes(name))
      throw new DevFailure(`${name} could not join: see ${log}`);
    if (performance.now() > endMs)
      throw new DevFailure(
        `${name} is not ready after ${readyLimitMs / 1000} s, and keeps trying: see ${log}`,
      );
    await sleep(readyPollMs);
  }
}
