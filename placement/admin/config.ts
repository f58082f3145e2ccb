import { changeSettings } from "#proto";
import { type AdminContext, type Answer, type Asked, carryOut, type Missing } from "./context.ts";
import { type Parameters, Refusal } from "./parameters.ts";

/**
 * The answer, held back until the nodes that are up have the settings of now: who was told that values may be
 * larger may write one through any of them. One that does not say so in time hears of it when it can.
 */
export function whenTold({ waitFor }: AdminContext, _asked: Asked, answer: Answer): Answer {
  const missing: Missing = ({ nodes, state }) => {
    const behind = [...nodes.values()].filter(
      ({ liveness, heard }) =>
        liveness === "up" && heard !== undefined && heard.settingsVersion < state.settingsVersion,
    );
    return behind.length === 0 ? undefined : `${behind.length} nodes have not received the new settings yet`;
  };
  return (response) => {
    if (response.kind === "ok") waitFor(missing, () => answer(response));
    else answer(response);
  };
}

/** `{changes}`: all of them or none. */
export function setConfig(context: AdminContext, parameters: Parameters, answer: Answer): void {
  const changes = parameters.take("changes");
  parameters.end();
  if (typeof changes !== "object" || changes === null || Array.isArray(changes)) {
    throw new Refusal("bad_request", "the settings must be a JSON object");
  }
  const wanted = changes as Readonly<Record<string, unknown>>;
  const settings = changeSettings(context.model.settings, wanted);
  if (typeof settings === "string") throw new Refusal("bad_parameter", settings);
  if (Object.keys(wanted).length === 0) return answer({ kind: "ok", status: 200, body: settings });
  const command = { name: "config.set", changes: wanted } as const;
  carryOut(context, { command, status: 200, body: { ...settings }, isOperation: false }, answer);
}
