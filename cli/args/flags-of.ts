import { addressText } from "#node/config";
import { isHostPort, type Setting, type Values } from "./setting.ts";

/** Converts settings back to flags, for a node's command line. */
export function flagsOf(values: Values, settings: readonly Setting<unknown>[]): readonly string[] {
  return settings.flatMap((setting) => {
    const value: unknown = values.get(setting);
    if (value === undefined) return [];
    if (typeof value === "boolean") return [`--${value ? "" : "no-"}${setting.flag}`];
    if (setting.value === "DURATION") return [`--${setting.flag}`, `${value}ms`];
    const texts: readonly unknown[] = Array.isArray(value) ? value : [value];
    return texts.flatMap((text) => [
      `--${setting.flag}`,
      isHostPort(text) ? addressText(text) : String(text),
    ]);
  });
}
