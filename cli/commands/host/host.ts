import { existsSync, readdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { addressText } from "#node/config";
import * as set from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { memoryFlags } from "../../machine/memory.ts";
import { portsInUse } from "../../machine/ports.ts";
import { HostSupervisor } from "../../supervisor/host.ts";
import { stderrLogger } from "../server/logger.ts";
import { type HostNode, planHost } from "./plan.ts";

/** `kvorum host` */
export const host: Run = async ({ values, environment, io }) => {
  const dataDir = values.get(set.hostData);
  const entries = entriesOf(dataDir);
  const planned = planHost(values, {
    cores: availableParallelism(),
    entries,
    hasMember: entries.some((entry) => existsSync(join(dataDir ?? "", entry, "identity"))),
  });
  const memory = memoryFlags(values.get(set.memory), planned.length);
  const nodes = planned.map((node) => ({ ...node, flags: [...node.flags, ...memory] }));
  await checkAddressesFree(nodes);
  io.useAsLog?.();
  const logger = stderrLogger({
    level: values.get(set.logLevel, "info"),
    pretty: values.get(set.logPretty, false),
    fields: { host: values.get(set.hostName) },
  });
  const kvorum = [process.execPath, ...process.execArgv, process.argv[1] ?? ""];
  const permanentExitCode = values.get(set.permanentExitCode);
  const running = new HostSupervisor(nodes, {
    kvorum,
    environment,
    signals: process,
    logger,
    permanentExitCode,
  });
  const failure = await running.run();
  if (failure === undefined) return exitCodes.ok;
  io.err(`kvorum: ${failure}\n`);
  return running.hasFailedPermanently ? (permanentExitCode ?? exitCodes.failed) : exitCodes.failed;
};

function entriesOf(directory: string | undefined): readonly string[] {
  try {
    return directory === undefined ? [] : readdirSync(directory);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === "ENOENT") return [];
    throw new UsageError(`--data: ${message}`);
  }
}

/** Runs before any node starts, so that a host does not join with only some of its nodes. */
async function checkAddressesFree(nodes: readonly HostNode[]): Promise<void> {
  for (const { name, addresses } of nodes) {
    for (const [flag, address] of addresses) {
      if ((await portsInUse([address.port], address.host)).length === 0) continue;
      throw new CommandError(
        exitCodes.failed,
        `--${flag}: ${name} needs ${addressText(address)}, which is in use or is not an address of this host`,
      );
    }
  }
}
