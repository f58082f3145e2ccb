import { existsSync } from "node:fs";
import { stat } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import {
  applyRecovery,
  nameOf,
  planRecovery,
  type Recovery,
  RecoveryError,
  readIdentity,
  type ShardPlan,
  type Survey,
  surveyOf,
  timeOf,
} from "#node/recovery";
import { buildTooOldError, decode, encode, supportedClusterVersion } from "#proto";
import { parseSavedJson, realClock, silentLogger, TextError } from "#runtime";
import { decodeText } from "#runtime/text";
import { checkFormat, openDataDirectory, StorageError, withSoundStore } from "#storage";
import { asDocument, print } from "../../api/documents.ts";
import { plan as planSetting, survey as surveySetting } from "../../args/flags.ts";
import { parseAddress } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { table } from "../../output/table.ts";
import { asOwnerOf } from "./as-owner.ts";

/** The connect timeout when checking that a lost node is really unreachable. */
const lostTimeoutMs = 2_000;

interface Source {
  readonly path: string;
  readonly isDirectory: boolean;
  readonly survey: Survey;
}

/**
 * `kvorum recover DIR|FILE…`: recovers a cluster that has lost its quorum from the surviving data
 * directories. Prints the plan for each shard; with `--plan`, applies that plan to the given directories.
 */
export const recover: Run = async (context) => {
  const { args, values, io } = context;
  const sources: Source[] = [];
  for (const path of args) sources.push(await read(context, path));
  if (values.get(surveySetting, false)) {
    for (const { survey } of sources) io.out(`${surveyText(survey)}\n`);
    return exitCodes.ok;
  }
  const recovery = planOf(sources);
  const wanted = values.get(planSetting);
  if (wanted === undefined) return print(context, documentOf(recovery), () => planText(recovery, args));
  if (wanted !== recovery.id)
    throw new CommandError(
      exitCodes.failed,
      `the plan for these directories is now ${recovery.id}: review it by running the command without --plan`,
    );
  await checkUnreachable(recovery);
  const here = sources.filter(({ isDirectory }) => isDirectory);
  if (here.length === 0)
    throw new CommandError(
      exitCodes.usage,
      "--plan needs a data directory to recover, not only survey files",
    );
  for (const { path } of here) await inDirectory(path, () => applyPlan(path, recovery));
  return print(context, documentOf(recovery), () => doneText(recovery, here));
};

function planOf(sources: readonly Source[]): Recovery {
  try {
    return planRecovery(sources.map(({ survey }) => survey));
  } catch (error) {
    if (error instanceof RecoveryError) throw new CommandError(exitCodes.failed, error.message);
    throw error;
  }
}

/** Reads a data directory, or the output of `--survey` from another host. */
async function read({ io }: Context, path: string): Promise<Source> {
  const found = await stat(path).catch(() => undefined);
  if (found === undefined) throw new CommandError(exitCodes.notFound, `${path} does not exist`);
  const isDirectory = found.isDirectory();
  const survey = isDirectory
    ? await inDirectory(path, () => surveyDirectory(path))
    : surveyIn(path, await io.readFile(path));
  if (survey === undefined)
    throw new CommandError(exitCodes.failed, `${path}: not the data directory or survey of a cluster member`);
  return { path, isDirectory, survey };
}

async function inDirectory<T>(path: string, run: () => Promise<T>): Promise<T> {
  try {
    return await asOwnerOf(path, run);
  } catch (error) {
    if (!StorageError.is(error)) throw error;
    const why = error.code === "locked" ? "the node is running: stop it first" : error.message;
    throw new CommandError(exitCodes.failed, `${path}: ${why}`);
  }
}

/** Changes nothing (R118). It precedes every `applyPlan`, which therefore opens only a sound store. */
async function surveyDirectory(path: string): Promise<Survey | undefined> {
  await checkFormat(path);
  if (!existsSync(join(path, "rocksdb"))) return undefined;
  return await withSoundStore(path, { logger: silentLogger, clock: realClock() }, (engine) => {
    const identity = readIdentity(engine);
    const tooOld =
      identity?.kind === "member" && buildTooOldError(supportedClusterVersion, identity.clusterVersion);
    if (tooOld) throw new CommandError(exitCodes.failed, `${path}: ${tooOld}`);
    return Promise.resolve(surveyOf(engine));
  });
}

async function applyPlan(path: string, recovery: Recovery): Promise<void> {
  const engine = await openDataDirectory(path, { logger: silentLogger, clock: realClock() });
  try {
    await new Promise<void>((resolve, reject) => {
      applyRecovery(engine, recovery, realClock().wallMicros(), (error) =>
        error === undefined ? resolve() : reject(error),
      );
    });
  } finally {
    await engine.close();
  }
}

const surveyName = "kvorum survey";

function surveyText(survey: Survey): string {
  const { cluster, node } = survey;
  return JSON.stringify({
    [surveyName]: 1,
    cluster,
    node: node.name,
    data: Buffer.from(encode(survey)).toString("base64"),
  });
}

/** @returns undefined unless the file is output of `--survey` */
function surveyIn(path: string, bytes: Uint8Array): Survey | undefined {
  try {
    const fields = asDocument(parseSavedJson(path, decodeText(path, bytes)));
    if (fields[surveyName] !== 1) return undefined;
    return decode(Buffer.from(String(fields["data"]), "base64")) as Survey;
  } catch (error) {
    if (error instanceof TextError) throw new CommandError(exitCodes.failed, error.message);
    return undefined;
  }
}

/**
 * A node that still listens is not lost, and may form a quorum with other nodes.
 * @throws CommandError
 */
async function checkUnreachable({ lost }: Recovery): Promise<void> {
  const listening = await Promise.all(
    lost.map(async (node) => ((await isListening(node.http)) ? [node] : [])),
  );
  const names = listening.flat().map(({ name, http }) => `${name} (${http})`);
  if (names.length === 0) return;
  const what = `${names.join(", ")} is reachable, so it is not lost: start the nodes normally, or shut it down permanently`;
  throw new CommandError(exitCodes.failed, what);
}

function isListening(http: string): Promise<boolean> {
  const address = parseAddress(http);
  if (address === undefined) return Promise.resolve(false);
  const socket = connect({ ...address, timeout: lostTimeoutMs });
  return new Promise((resolve) => {
    const end = (isReachable: boolean) => () => {
      socket.destroy();
      resolve(isReachable);
    };
    socket.once("connect", end(true)).once("timeout", end(false)).once("error", end(false));
  });
}

function documentOf({ id, clusterId, left, lost, placement, shards }: Recovery): object {
  return {
    plan: id,
    cluster_id: clusterId,
    left: left.map(({ name }) => name),
    lost: lost.map(({ name }) => name),
    placement: { node: nameOf(left, placement.node), kept_revision: placement.keptMicros },
    shards: shards.map((shard) => ({
      id: shard.id,
      keyspace: shard.keyspace,
      fate: shard.fate,
      node: nameOf(left, shard.node),
      kept_revision: shard.keptMicros,
      log_revision: shard.logMicros,
    })),
  };
}

function planText(recovery: Recovery, args: readonly string[]): string {
  const { id, left, lost, shards, placement } = recovery;
  const columns = [
    { title: "SHARD", cell: (shard: ShardPlan) => shard.id, right: true },
    { title: "KEYSPACE", cell: (shard: ShardPlan) => shard.keyspace },
    { title: "FROM", cell: (shard: ShardPlan) => (shard.fate === "empty" ? "-" : nameOf(left, shard.node)) },
    { title: "SURELY KEPT", cell: keptText },
    { title: "REVISION", cell: (shard: ShardPlan) => shard.keptMicros || "-", right: true },
  ];
  return `surviving: ${namesOf(left)}; permanently lost: ${namesOf(lost)}

${table(columns, shards)}
${reshapeAdvice(shards)}Writes after a shard's revision may be missing. Restore a backup afterwards to get back those that it contains.
A transaction over several shards may be kept in part, if some of its writes are among them.
Placement continues from its replica on ${nameOf(left, placement.node)}: nodes, keyspaces and settings as of ${timeOf(placement.keptMicros)}.
A lost node that returns with its old data refuses to run, and keeps that data.
Nothing was changed. To apply this plan, run:
  kvorum recover ${args.join(" ")} --plan ${id}
`;
}

/** A surviving quorum can still apply what the plan would void. */
export function reshapeAdvice(shards: readonly Pick<ShardPlan, "id" | "hasPendingReshape">[]): string {
  const ids = shards.filter(({ hasPendingReshape }) => hasPendingReshape).map(({ id }) => `shard ${id}`);
  if (ids.length === 0) return "";
  return `This plan discards an unapplied split or merge of ${ids.join(", ")}, and the writes after it.
To keep what is committed, first run the surviving nodes for a minute, stop them, and plan again.
`;
}

function namesOf(nodes: readonly { readonly name: string }[]): string {
  return nodes.length === 0 ? "none" : nodes.map(({ name }) => name).join(", ");
}

function keptText({ fate, keptMicros }: ShardPlan): string {
  if (fate === "whole") return "everything: a quorum survives";
  if (fate === "empty") return "nothing: no replica survives";
  return keptMicros === 0 ? "nothing: the replica has applied no write" : `up to ${timeOf(keptMicros)}`;
}

function doneText({ left }: Recovery, here: readonly Source[]): string {
  const done = here.map(({ survey }) => survey.node.name);
  const others = left.map(({ name }) => name).filter((name) => !done.includes(name));
  const next =
    others.length === 0 ? "" : `apply the same plan to ${others.join(", ")} if you have not yet, then `;
  return `recovered ${done.join(", ")}: ${next}start ${others.length + done.length === 1 ? "the node" : "the nodes"} as usual\n`;
}
