/**
 * Finds the queues that were opened with a prefix or in a view, which `kvorum queues` does not list by
 * default. No registry of queues exists, so the search passes over the keys, up to a limit.
 * @module
 */
import { directoryPrefix, KvorumError, QueueDirectory } from "#client/internal";
import { openClient } from "../../api/client.ts";
import type { Context } from "../../command.ts";
import { shellWord } from "../../output/shell.ts";
import { plainText } from "../../output/values.ts";

/** The keys that the search reads at most. All keys of the queues under one prefix count as one. */
const keysMax = 20_000;
const prefixesMax = 10;

interface Search {
  readonly prefixes: readonly string[];
  /** Every key was read. */
  readonly isComplete: boolean;
}

async function search(context: Context): Promise<Search> {
  const kv = openClient(context);
  const delimiter = directoryPrefix("");
  const prefixes: string[] = [];
  let keys = 0;
  try {
    for await (const item of kv.scan({}, { delimiter, keysOnly: true })) {
      if (++keys > keysMax || prefixes.length === prefixesMax) return { prefixes, isComplete: false };
      const prefix = "prefix" in item ? item.prefix.slice(0, -delimiter.length) : "";
      if (prefix !== "" && (await new QueueDirectory(kv, prefix).names(1)).items.length > 0)
        prefixes.push(prefix);
    }
  } catch (error) {
    // The listing has succeeded. A token for some keys, or another shard's outage, must not fail it.
    if (!KvorumError.is(error)) throw error;
    return { prefixes, isComplete: false };
  }
  return { prefixes, isComplete: true };
}

/** Writes on stderr which other queues exist, or may exist if the listing was empty. */
export async function noteOtherPrefixes(context: Context, isListingEmpty: boolean): Promise<void> {
  const { prefixes, isComplete } = await search(context);
  for (const prefix of prefixes)
    context.io.err(`Queues with a prefix exist: list them with --prefix ${plainText(shellWord(prefix))}\n`);
  if (!isComplete && (isListingEmpty || prefixes.length > 0))
    context.io.err("Not all keys were searched: list the queues of a view or of any prefix with --prefix\n");
}
