import { type BackupOptions, backUpToFolder, backUpToStream, completeLine, realFiles } from "#backup";
import { plural } from "#runtime";
import { openApi } from "../../api/api.ts";
import { atOneInstant } from "../../api/instant.ts";
import { pastMicros } from "../../api/keys.ts";
import { at, json, timeout } from "../../args/flags.ts";
import { requireCommandLine } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";
import { type KeyProgress, showingProgress } from "../../output/key-progress.ts";
import { environmentOf, rethrow } from "./environment.ts";
import { isInconsistent, withoutTokens } from "./flags.ts";
import { flaggedKeyspace } from "./scope.ts";
import { keyringOf } from "./store.ts";

/** `kvorum backup DIR|-` */
export const backup: Run = (context) => showingProgress(context, backUp);

async function backUp(context: Context, progress: KeyProgress): Promise<number> {
  const { args, io, values } = context;
  const [target = ""] = args;
  requireCommandLine(values, "backup", [at]);
  const environment = {
    ...environmentOf(context),
    files: realFiles,
    endMs: io.nowMs() + values.get(timeout, Number.POSITIVE_INFINITY),
    onKeys: (keys: number) => progress.advance(keys),
  };
  const options: BackupOptions = {
    keyspace: flaggedKeyspace(context),
    pastMicros: () => pastMicros(context, openApi(context)),
    atOneInstant: isInconsistent(values, "backup")
      ? undefined
      : (keyspaces, copy) => atOneInstant(context, { keyspaces }, copy).catch(rethrow),
    omitsTokens: values.get(withoutTokens, false),
    keyring: await keyringOf(context, target),
  };
  progress.start("copied");
  if (target === "-") {
    const write = (chunk: Uint8Array): Promise<void> => {
      io.out(chunk);
      return io.flushed();
    };
    await backUpToStream(environment, write, options);
    return exitCodes.ok;
  }
  const done = await backUpToFolder(environment, target, options);
  progress.hide();
  const lines = done.keyspaces.map(({ keyspace: name, parts, keys, from, to }) => {
    return `${name}: ${plural(keys, "key")} in ${plural(parts, "part")}, as of ${from}${from === to ? "" : ` to ${to}`}\n`;
  });
  for (const name of done.omitted) lines.push(`${name}: omitted, because it was deleted during the backup\n`);
  io.out(values.get(json, false) ? completeLine(done) : lines.join(""));
  return exitCodes.ok;
}
