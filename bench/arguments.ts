/** Parsers for flag values. Each throws `InvalidArgumentError` for an invalid value. @module */
import { InvalidArgumentError } from "commander";

export function positive(text: string): number {
  const value = Number(text);
  if (!(value > 0) || !Number.isFinite(value)) throw new InvalidArgumentError("expected a number above 0");
  return value;
}

export function count(text: string): number {
  const value = positive(text);
  if (!Number.isSafeInteger(value)) throw new InvalidArgumentError("expected a whole number above 0");
  return value;
}

export function counts(text: string): readonly number[] {
  return text.split(",").map(count);
}

export function atMost(most: number): (text: string) => number {
  return (text) => {
    const value = count(text);
    if (value > most) throw new InvalidArgumentError(`expected at most ${most}`);
    return value;
  };
}

export function someOf<T extends string>(names: readonly T[]): (text: string) => readonly T[] {
  return (text) => {
    const wanted = text.split(",");
    const unknown = wanted.find((name) => !names.some((known) => known === name));
    if (unknown !== undefined) throw new InvalidArgumentError(`expected any of ${names.join(",")}`);
    return names.filter((name) => wanted.includes(name));
  };
}
