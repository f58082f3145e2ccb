/**
 * What a rebuild cannot restore, because its source or its cluster lacks it.
 * @module
 */
import type { ApiType } from "#proto";
import type { Section } from "../restore/section.ts";

/** The state that no backup or archive contains. */
export const neverRestored = "leases and the keys that end with them, key history, and the audit log";

const emptyDefault = "the keys of keyspace default: the source lacks it, so clients find it empty";

export function omissionsOf(section: Section, listed: readonly ApiType<"Keyspace">[]): readonly string[] {
  const times = `one point in time: the parts of the backup are as of ${section.asOf}, so a transaction may be incomplete`;
  return [
    ...configurationOmissions(section),
    ...(section.keyspaces.some(({ name }) => name === "default") ? [] : [emptyDefault]),
    ...shapeOmissions(section, listed),
    ...(section.isConsistent ? [] : [times]),
  ];
}

function configurationOmissions({ configuration }: Section): readonly string[] {
  if (configuration === undefined)
    return ["settings, size limits and stored tokens: the source has none, as in releases up to 0.6.0"];
  if (configuration.only !== undefined)
    return [
      `other keyspaces, settings and stored tokens: the source has only keyspace ${configuration.only}`,
    ];
  if (configuration.tokens !== undefined) return [];
  return ["stored tokens: the source was written without them, so create them again"];
}

/** A keyspace that exists keeps its shape. That is always so for `default`, which the founders create. */
function shapeOmissions({ keyspaces }: Section, listed: readonly ApiType<"Keyspace">[]): readonly string[] {
  return keyspaces.flatMap(({ name, shape }) => {
    const found = listed.find((one) => one.name === name);
    if (found === undefined) return [];
    return (["partition", "slots", "replicas"] as const)
      .filter((field) => shape[field] !== undefined && found[field] !== undefined)
      .filter((field) => shape[field] !== found[field])
      .map((field) => `${field} ${shape[field]} of keyspace ${name}: it existed with ${found[field]}`);
  });
}
