import { realFiles, type SavedBackup } from "#backup";
import { stream } from "../../args/flags.ts";
import type { Context } from "../../command.ts";
import { openInput } from "../data/input.ts";
import { keyringOf } from "./store.ts";

/** The single backup that an argument names. */
export async function savedBackupOf(context: Context, location: string): Promise<SavedBackup> {
  const keyring = await keyringOf(context, location);
  const isPartwise = context.values.get(stream, false);
  return { location, files: realFiles, open: (path) => openInput(context, path), isPartwise, keyring };
}
