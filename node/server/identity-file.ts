/**
 * A copy of the node's identity outside its store. Only a node whose store is damaged reads it (R105).
 * @module
 */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { tryDecode } from "#proto";
import type { Logger } from "#runtime";
import { type Engine, replaceFile } from "#storage";
import { decodeIdentity, encodeIdentity, type Member, readIdentity } from "../identity/identity.ts";

const fileName = "identity";

export async function copyIdentity(dir: string, engine: Engine, logger: Logger): Promise<void> {
  const identity = readIdentity(engine);
  if (identity?.kind !== "member") return;
  const path = join(dir, fileName);
  const bytes = encodeIdentity(identity);
  const stored = await readFile(path).catch(() => undefined);
  if (stored?.equals(bytes) === true) return;
  // A node must start on a full disk.
  await replaceFile(path, bytes).catch((error: unknown) =>
    logger.warn({ path, error }, "the copy of the node's identity could not be stored"),
  );
}

/** @returns undefined if the copy is missing or unreadable */
export async function readCopiedIdentity(dir: string): Promise<Member | undefined> {
  const bytes = await readFile(join(dir, fileName)).catch(() => undefined);
  const identity = bytes && tryDecode(decodeIdentity, bytes);
  return identity?.kind === "member" ? identity : undefined;
}
