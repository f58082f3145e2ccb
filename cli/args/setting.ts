/**
 * Resolves settings from flags, the environment and a config file, in that order of precedence. One
 * declaration covers all three sources. The module does no I/O.
 * @module
 */
import { parseAgoMs, parseTypedDurationMs } from "#client/shared";
import type { HostPort } from "#node/config";
import { isDocument } from "#proto/responses";
import { parseDurationMs, parseTime } from "#proto/times";

/** Where a setting's value came from. */
export type Source = "flag" | "environment" | "file" | "default";

/** One setting: `--data-dir` as a flag, `KVORUM_DATA_DIR` in the environment, `data_dir` in a file. */
export interface Setting<T> {
  /** Long flag without the dashes. */
  readonly flag: string;
  /** Placeholder of the value in help texts; absent for a switch. */
  readonly value?: string;
  readonly help: string;
  /** The flag may repeat. A variable then holds a comma-separated list, and a file a list or an array. */
  readonly repeats: boolean;
  /** @throws BadValue that says what was expected */
  readonly parse: (texts: readonly string[]) => T;
  /** The values for shell completion. */
  readonly choices?: readonly string[];
}

/** An invalid value. `resolve` adds the name of the setting to the message. */
class BadValue extends Error {}

/** An invalid flag, variable, key or value, which the message names. Exit code 2. */
export class UsageError extends Error {}

/** Raw values by flag, as given on the command line; a switch is `"true"` or `"false"`. */
export type FlagTexts = ReadonlyMap<string, readonly string[]>;

export interface ConfigFile {
  readonly path: string;
  readonly keys: Readonly<Record<string, unknown>>;
  /** The line of each key, for messages. */
  readonly lines?: ReadonlyMap<string, number>;
}

export interface Sources {
  readonly flags: FlagTexts;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly file?: ConfigFile;
}

export function environmentName(flag: string): string {
  return `KVORUM_${flag.replaceAll("-", "_").toUpperCase()}`;
}

export function fileKey(flag: string): string {
  return flag.replaceAll("-", "_");
}

/** The resolved settings of one invocation. */
export interface Values {
  /** The setting's value, or undefined if no source has one. */
  get<T>(setting: Setting<T>): T | undefined;
  get<T>(setting: Setting<T>, otherwise: T): T;
  source(setting: Setting<unknown>): Source;
}

/**
 * Parses and validates the command's settings from all sources.
 * @param known - the file keys of all commands; a file may contain keys that this command does not use
 * @throws UsageError that names an unknown key or an invalid value
 */
export function resolve(
  settings: readonly Setting<unknown>[],
  sources: Sources,
  known: readonly string[],
): Values {
  checkFileKeys(sources, known);
  const found = new Map<string, { readonly value: unknown; readonly source: Source }>();
  for (const setting of settings) {
    const given = find(setting, sources);
    if (given === undefined) continue;
    found.set(setting.flag, { value: parseNamed(setting, given), source: given.source });
  }
  return {
    // The map holds, under a setting's flag, what that setting's own `parse` returned.
    get: <T>(setting: Setting<T>, otherwise?: T): T => (found.get(setting.flag)?.value ?? otherwise) as T,
    source: (setting) => found.get(setting.flag)?.source ?? "default",
  };
}

interface Given {
  readonly texts: readonly string[];
  readonly source: Source;
  readonly name: string;
}

function find(setting: Setting<unknown>, sources: Sources): Given | undefined {
  const { flag } = setting;
  const flagged = sources.flags.get(flag);
  if (flagged !== undefined) return { texts: flagged, source: "flag", name: `--${flag}` };
  const variable = environmentName(flag);
  const text = sources.environment[variable];
  // An empty variable counts as unset. `checkAmbiguity` rejects those that would select something else.
  if (text !== undefined && text !== "") {
    return { texts: setting.repeats ? commaList(text) : [text], source: "environment", name: variable };
  }
  const key = fileKey(flag);
  const { file } = sources;
  const value = file?.keys[key];
  if (file === undefined || value === undefined) return undefined;
  const name = `${key} in ${placeOf(file, key)}`;
  return { texts: fileTexts(setting, value, name), source: "file", name };
}

function placeOf({ path, lines }: ConfigFile, key: string): string {
  const line = lines?.get(key);
  return line === undefined ? path : `${path}, line ${line}`;
}

function fileTexts(setting: Setting<unknown>, value: unknown, name: string): readonly string[] {
  const itemText = (item: unknown): string => {
    if (typeof item !== "object") return String(item);
    throw new UsageError(`${name}: items must be strings, numbers or booleans`);
  };
  if (Array.isArray(value) && setting.repeats) return value.map(itemText);
  if (isDocument(value) && setting.repeats)
    return Object.entries(value).map(([key, item]) => `${key}=${itemText(item)}`);
  if (typeof value === "string") return setting.repeats ? commaList(value) : [value];
  if (typeof value === "number" || typeof value === "boolean") return [String(value)];
  throw new UsageError(`${name}: expected ${setting.repeats ? "a list" : "a string, a number or a boolean"}`);
}

function parseNamed(setting: Setting<unknown>, given: Given): unknown {
  try {
    return setting.parse(given.texts);
  } catch (error) {
    if (!(error instanceof BadValue)) throw error;
    throw new UsageError(`${given.name}: ${error.message}`);
  }
}

function checkFileKeys({ file }: Sources, known: readonly string[]): void {
  const key = Object.keys(file?.keys ?? {}).find((each) => !known.includes(each));
  if (file === undefined || key === undefined) return;
  const bare = (text: string): string => text.toLowerCase().replaceAll(/[^a-z0-9]/g, "");
  const similar = known.find((each) => bare(each) === bare(key));
  const shown = /^[\w-]+$/.test(key) ? key : quote(key);
  const hint = similar === undefined ? "" : `: did you mean ${similar}?`;
  throw new UsageError(`${placeOf(file, key)}: unknown key ${shown}${hint}`);
}

function commaList(text: string): string[] {
  return text
    .split(",")
    .map((part) => part.trim())
    .filter((part) => part !== "");
}

// Kinds of settings

interface Named {
  readonly flag: string;
  readonly help: string;
}

interface Valued extends Named {
  readonly value: string;
}

function last(texts: readonly string[]): string {
  return texts.at(-1) ?? "";
}

function single<T>(named: Valued, parse: (text: string) => T): Setting<T> {
  return { ...named, repeats: false, parse: (texts) => parse(last(texts)) };
}

/** The empty text is rejected unless `mayBeEmpty`, because it usually comes from an unset variable. */
export function textSetting(
  { mayBeEmpty = false, ...named }: Valued & { readonly mayBeEmpty?: boolean },
  check: (text: string) => string | undefined = () => undefined,
): Setting<string> {
  return single(named, (text) => {
    const problem =
      check(text) ?? (text === "" && !mayBeEmpty ? `expected ${named.value}, got ""` : undefined);
    if (problem !== undefined) throw new BadValue(problem);
    return text;
  });
}

export function switchSetting(named: Named): Setting<boolean> {
  return {
    ...named,
    repeats: false,
    parse(texts) {
      const text = last(texts).toLowerCase();
      if (["true", "1", "yes", "on"].includes(text)) return true;
      if (["false", "0", "no", "off"].includes(text)) return false;
      throw new BadValue(`expected true or false, got ${quote(last(texts))}`);
    },
  };
}

export function integerSetting(named: Valued, lowest: number, highest: number): Setting<number> {
  return single(named, (text) => {
    const number = /^-?\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
    if (Number.isSafeInteger(number) && number >= lowest && number <= highest) return number;
    throw new BadValue(`expected an integer from ${lowest} to ${highest}, got ${quote(text)}`);
  });
}

export function choiceSetting<const T extends string | number>(
  named: Valued,
  choices: readonly T[],
): Setting<T> {
  const setting = single(named, (text) => {
    const choice = choices.find((each) => String(each) === text);
    if (choice === undefined) throw new BadValue(`expected ${choices.join(" or ")}, got ${quote(text)}`);
    return choice;
  });
  return { ...setting, choices: choices.map(String) };
}

/** A list: given several times or comma-separated. */
export function listSetting(
  named: Valued,
  check: (text: string) => string | undefined = () => undefined,
): Setting<readonly string[]> {
  return {
    ...named,
    repeats: true,
    parse(texts) {
      const parts = texts.flatMap(commaList);
      if (parts.length === 0) throw new BadValue("expected at least one value");
      for (const part of parts) {
        const problem = check(part);
        if (problem !== undefined) throw new BadValue(problem);
      }
      return parts;
    },
  };
}

/** `zone=a,host=h1`. */
export function labelsSetting(named: Valued): Setting<Readonly<Record<string, string>>> {
  return {
    ...named,
    repeats: true,
    parse(texts) {
      const labels: Record<string, string> = {};
      for (const part of texts.flatMap(commaList)) {
        const match = /^([A-Za-z0-9][A-Za-z0-9._/-]{0,62})=([A-Za-z0-9._/:-]{1,128})$/.exec(part);
        if (match?.[1] === undefined || match[2] === undefined)
          throw new BadValue(`expected KEY=VALUE, got ${quote(part)}`);
        if (match[1] in labels) throw new BadValue(`${match[1]} is given twice`);
        labels[match[1]] = match[2];
      }
      return labels;
    },
  };
}

export function isHostPort(value: unknown): value is HostPort {
  return typeof value === "object" && value !== null && "host" in value && "port" in value;
}

/** @returns the shortest spelling of an IPv6 address without brackets or zone; undefined for other text */
export function canonicalIpv6(text: string): string | undefined {
  const url = `http://[${text}]`;
  return /^[\da-f:.]+$/i.test(text) && URL.canParse(url) ? new URL(url).hostname.slice(1, -1) : undefined;
}

export function isLoopback(host: string): boolean {
  // The last form is 127.0.0.0/8 mapped to IPv6, as `parseAddress` spells it.
  return /^(?:localhost|::1|127(?:\.\d{1,3}){3}|::ffff:7f[\da-f]{2}:[\da-f]{1,4})$/.test(host);
}

/**
 * Parses `127.0.0.1:7401`, `[::1]:7401` or `[fe80::1%eth0]:7401`.
 * @returns undefined otherwise
 */
export function parseAddress(text: string): HostPort | undefined {
  const [, literal, zone = "", name, digits] =
    /^(?:\[([^%]+)(%[\w.-]+)?\]|([^\s:/[\]]+)):(\d{1,5})$/.exec(text) ?? [];
  // An IPv4 address needs no brackets, but may have them.
  const host = literal === undefined ? name : /^[\d.]+$/.test(literal) ? literal : canonicalIpv6(literal);
  const port = Number(digits);
  return host === undefined || port > 65_535 ? undefined : { host: host + zone, port };
}

/** A hint for an error message if `text` looks like an IPv6 address without brackets; otherwise empty. */
export function bracketHint(text: string): string {
  return /^(?:\w+:\/\/)?[\da-f]*:[\da-f]*:/i.test(text)
    ? "; put an IPv6 address in brackets, as in [::1]"
    : "";
}

export function addressSetting(named: Valued): Setting<HostPort> {
  return single(named, (text) => {
    const address = parseAddress(text);
    if (address === undefined)
      throw new BadValue(`expected HOST:PORT, got ${quote(text)}${bracketHint(text)}`);
    return address;
  });
}

/** A positive duration with a unit, such as `500ms` or `1m30s`, in milliseconds. */
export function durationSetting(named: Valued): Setting<number> {
  return single(named, (text) => {
    const ms = parseTypedDurationMs(text) ?? 0;
    if (ms > 0) return ms;
    throw new BadValue(`expected a duration such as 500ms, 30s, 1m30s, 2h or 1d, got ${quote(text)}`);
  });
}

/**
 * Rewrites a typed duration as one number and one unit, which requests need.
 * @returns undefined if the text is no duration
 */
export function plainDuration(text: string): string | undefined {
  const ms = parseTypedDurationMs(text);
  if (ms === undefined) return undefined;
  return parseDurationMs(text) === undefined ? `${ms}ms` : text;
}

/** A time in µs since 1970, or a duration before now. `timeResolver` turns both into the first. */
export type TimeArgument = { readonly micros: number } | { readonly agoMs: number };

/** A time with a zone, a commit time, `now`, or a duration such as `10m`, which means that long ago. */
export function timeSetting(named: Valued): Setting<TimeArgument> {
  return single(named, (text) => {
    const agoMs = parseAgoMs(text);
    if (agoMs !== undefined) return { agoMs };
    const micros = parseTime(text, "now, a duration such as 10m, ");
    if (typeof micros === "string") throw new BadValue(micros);
    return { micros };
  });
}

/** How long key history is kept, in milliseconds; 0 for none. The bounds are those of `history_ms`. */
export function historySetting(help: string): Setting<number> {
  return single({ flag: "history", value: "DURATION", help }, (text) => {
    const ms = text === "off" || text === "0" ? 0 : parseTypedDurationMs(text);
    if (ms === 0 || (ms !== undefined && ms >= 1_000 && ms <= 365 * 86_400_000)) return ms;
    throw new BadValue(`expected a duration from 1s to 365d, such as 24h, or off, got ${quote(text)}`);
  });
}

export const byteUnits: Readonly<Record<string, number>> = {
  "": 1,
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
};

/** A size such as `64MiB` or `67108864`, in bytes. */
export function bytesSetting(named: Valued, lowest: number): Setting<number> {
  return single(named, (text) => {
    const bytes = bytesIn(text);
    if (Number.isSafeInteger(bytes) && bytes >= lowest) return bytes;
    const least = lowest % 2 ** 20 === 0 ? `${lowest / 2 ** 20}MiB` : `${lowest} bytes`;
    throw new BadValue(`expected a size of at least ${least}, in bytes, KiB, MiB or GiB, got ${quote(text)}`);
  });
}

/** A keyspace's size limit in bytes, which is 0 for `off`. */
export function sizeLimitSetting(named: Valued): Setting<number> {
  return single(named, (text) => {
    if (text === "off") return 0;
    const bytes = bytesIn(text);
    if (Number.isSafeInteger(bytes) && bytes >= 1_024) return bytes;
    throw new BadValue(
      `expected a size of at least 1KiB, in bytes, KiB, MiB or GiB, or off, got ${quote(text)}`,
    );
  });
}

function bytesIn(text: string): number {
  const match = /^(\d{1,15})(KiB|MiB|GiB)?$/.exec(text);
  return Number(match?.[1]) * (byteUnits[match?.[2] ?? ""] ?? Number.NaN);
}

function quote(text: string): string {
  return JSON.stringify(text);
}

/**
 * Reads two settings that must be given together.
 * @throws UsageError if only one is
 */
export function pair(
  values: Values,
  one: Setting<string>,
  other: Setting<string>,
): [string, string] | undefined {
  const first = values.get(one);
  const second = values.get(other);
  if (first !== undefined && second !== undefined) return [first, second];
  if (first === second) return undefined;
  const [given, missing] = first === undefined ? [other, one] : [one, other];
  throw new UsageError(`--${given.flag} needs --${missing.flag}`);
}

/**
 * A variable or a file that is meant for other commands must not choose what this one reads or discards.
 * @throws UsageError
 */
export function requireCommandLine(values: Values, command: string, settings: Setting<unknown>[]): void {
  const stray = settings.find((setting) => !["flag", "default"].includes(values.source(setting)));
  if (stray !== undefined)
    throw new UsageError(`${command}: --${stray.flag} is valid only on the command line`);
}
