import { type Address, encode, FieldReader } from "#proto";
import type { Engine } from "#storage";
import type { Member } from "../identity/identity.ts";
import { outdatedRow } from "./rows.ts";

export function duplicateText({ name, cluster }: Member): string {
  return `another process is running as node ${name} of cluster ${cluster}, on a copy of this data directory. Only the directory that ran last is valid, and it may be this one. Keep both until ${name} is up in a healthy cluster`;
}

export function outdatedText({ name }: Member, witness: Address): string {
  return `this data directory is out of date: node ${witness} has received writes from ${name} that it does not contain. It was restored from an older disk image, or a copy of it has run. Start ${name} on its latest directory, or replace the node: run "kvorum nodes rm ${name} --force", then start it with an empty directory`;
}

/**
 * The peer that proved the directory out of date. The row applies to one cluster id, so it does not affect a
 * cluster that `kvorum recover` creates from the directory (R43).
 */
export function readOutdatedBy(engine: Engine, { clusterId }: Member): Address | undefined {
  const value = engine.get("meta", outdatedRow);
  if (value === undefined) return undefined;
  const f = FieldReader.of(value, "outdated row");
  return f.text() === clusterId ? f.text() : undefined;
}

/** Makes the rejection permanent, because the witness may be down at the next start. */
export function writeOutdatedBy(engine: Engine, member: Member, witness: Address, done: () => void): void {
  const batch = engine.batch();
  batch.put("meta", outdatedRow, encode([member.clusterId, witness]));
  // The process exits whether or not the write succeeds, and the rejection is the more useful message.
  engine.write(batch, { sync: true }, () => done());
}
