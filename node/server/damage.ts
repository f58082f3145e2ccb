/**
 * Keeps a process running while its node replaces a damaged store (R105), so that it needs no supervisor.
 * @module
 */
import type { Logger } from "#runtime";
import { claimDataDirectory, isDamage, readDamage } from "#storage";
import type { RunningNode } from "../config/options.ts";
import { Latch } from "./latch.ts";

export interface NodeRuns {
  readonly dataDir: string;
  readonly logger: Logger;
  /** Opens the store and starts the node. The start, or later the node, may fail with damage. */
  readonly run: () => Promise<RunningNode>;
  /** Resolves after the damaged store has been replaced. */
  readonly replaceStore: (reason: string) => Promise<void>;
}

/** Starts a node, and starts it again on a new store whenever it has ended because of damage. */
export async function runAcrossDamage(runs: NodeRuns): Promise<RunningNode> {
  const fatal = new Latch();
  const unlock = await claimDataDirectory(runs.dataDir, runs.logger);
  const first = await startOnSoundStore(runs).catch((error: unknown) => {
    unlock();
    throw error;
  });
  /** Undefined between two runs, when the process may exit at any moment, and after `stop`. */
  let current: RunningNode | undefined;
  const restart = async (ended: RunningNode): Promise<void> => {
    current = undefined;
    await ended.stop({ handOver: false });
    adopt(await startOnSoundStore(runs));
  };
  const adopt = (node: RunningNode): void => {
    current = node;
    node.onFatal((error) => {
      if (current === node && isRecordedDamage(runs, error)) restart(node).catch(fatal.raise);
      else fatal.raise(error);
    });
  };
  adopt(first);
  return {
    nodeId: first.nodeId,
    httpUrl: first.httpUrl,
    ready: () => current?.ready() === true,
    reload: async () => await current?.reload(),
    stop: async (options) => {
      const node = current;
      current = undefined;
      await node?.stop(options).finally(unlock);
    },
    onFatal: (handler) => fatal.listen(handler),
  };
}

async function startOnSoundStore(runs: NodeRuns): Promise<RunningNode> {
  const recorded = readDamage(runs.dataDir);
  if (recorded !== undefined) await runs.replaceStore(recorded);
  try {
    return await runs.run();
  } catch (error) {
    // A disk that damages a new store at once would be rewritten without end.
    if (recorded !== undefined || readDamage(runs.dataDir) === undefined) throw error;
    return await startOnSoundStore(runs);
  }
}

/** Damage that could not be recorded ends the process like any other error of the disk (R8). */
function isRecordedDamage({ dataDir }: NodeRuns, error: Error): boolean {
  return isDamage(error) && readDamage(dataDir) !== undefined;
}
