/** The rate of `kvorum restore`, beside that of plain PUTs into the same cluster. @module */
import { join } from "node:path";
import { writeAll } from "../../load/bulk.ts";
import { formatNumber } from "../../report/table.ts";
import { commandsOf, type HistoryOptions, Subject } from "./fixture.ts";

const restoreInFlight = 256;
const putMs = 2_000;

/** Keys or PUTs per second, measured back to back. */
export type RestoreRound = Readonly<Record<"backup" | "archive" | "client", number>>;

export async function measureRestores(given: HistoryOptions): Promise<readonly RestoreRound[]> {
  const options = { ...given, keys: given.historyKeys };
  const { keys, valueBytes, directory, log } = options;
  const subject = await Subject.start("restore", options);
  const { hosts } = subject.kvorum;
  const commands = await commandsOf(options, directory, subject.urls);
  const sources = { backup: join(directory, "restore-backup"), archive: join(directory, "restore-archive") };
  // The archive has a tenth of the keys in its base, and all of them as changes.
  await writeAll({ hosts, keys: Math.ceil(keys / 10), valueBytes });
  const follower = commands.start("restore-follower", ["backup", sources.archive, "--follow"]);
  await follower.untilLogged(/stored a base/);
  await writeAll({ hosts, keys, valueBytes });
  await commands.untilArchived(sources.archive, Date.now() * 1_000);
  await follower.stop();
  await commands.json("backup", sources.backup);
  const calls = { call: "put", inFlight: restoreInFlight } as const;
  let copies = 0;
  const restore = async (source: string): Promise<number> => {
    const startMs = performance.now();
    const { restored } = await commands.json<{ restored: number }>(
      "restore",
      source,
      "--into",
      `copy-${++copies}`,
    );
    if (restored !== keys) throw new Error(`${source}: restored ${restored} of ${keys} keys`);
    return (keys * 1_000) / (performance.now() - startMs);
  };
  const steps = [
    ["client", async () => (await subject.turn(calls, putMs)).perSecond],
    ["backup", () => restore(sources.backup)],
    ["archive", () => restore(sources.archive)],
  ] as const;
  const warmUpMs = (options.historyWarmUpSeconds * 1_000) / 3;
  await subject.turn(calls, warmUpMs);
  const rounds: RestoreRound[] = [];
  while (rounds.length < options.historyTurns / 8) {
    const round = { client: 0, backup: 0, archive: 0 };
    for (const [name, run] of rounds.length % 2 === 0 ? steps : steps.toReversed()) round[name] = await run();
    log(`restore: ${steps.map(([name]) => `${name} ${formatNumber(round[name])}/s`).join(", ")}`);
    rounds.push(round);
  }
  return rounds;
}
