import { changeSettings } from "#proto";
import { plural } from "#runtime";
import {
  type AdminContext,
  type PendingCheck,
  type RawParameters,
  type Respond,
  submit,
} from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";
import { settingsWarnings } from "../views/warnings.ts";

/**
 * Delays the response until all live nodes have the new settings, so that a client that raised a limit can
 * rely on it through any node. A node that does not confirm in time receives the settings with a later
 * report.
 */
export function awaitSettingsDelivered(
  { waitFor }: AdminContext,
  _parameters: RawParameters,
  respond: Respond,
): Respond {
  const missing: PendingCheck = ({ nodes, state }) => {
    const lagging = [...nodes.values()].filter(
      ({ liveness, reported }) =>
        liveness === "up" && reported !== undefined && reported.settingsVersion < state.settingsVersion,
    );
    return lagging.length === 0
      ? undefined
      : `${plural(lagging.length, "node has", "nodes have")} not received the new settings yet`;
  };
  return (response) => {
    if (response.kind === "ok") waitFor(missing, () => respond(response));
    else respond(response);
  };
}

/** `{changes, dry_run?}`: applies all changes or none. */
export function setConfig(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const changes = parameters.take("changes");
  const dryRun = parameters.boolean("dry_run") ?? false;
  parameters.end();
  if (typeof changes !== "object" || changes === null || Array.isArray(changes)) {
    throw new AdminError("bad_request", "the settings must be a JSON object");
  }
  const wanted = changes as Readonly<Record<string, unknown>>;
  const settings = changeSettings(context.model.settings, wanted);
  if (typeof settings === "string") throw new AdminError("bad_parameter", settings);
  if (dryRun)
    return respond({
      kind: "ok",
      status: 200,
      body: { warnings: settingsWarnings(context.model, settings) },
    });
  if (Object.keys(wanted).length === 0) return respond({ kind: "ok", status: 200, body: settings });
  const command = { name: "config.set", changes: wanted } as const;
  submit(context, { command, status: 200, body: { ...settings }, isOperation: false }, respond);
}
