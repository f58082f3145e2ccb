import { invariant, type Random } from "#runtime";

export function pickOne<T>(random: Random, from: readonly T[]): T {
  const chosen = from[random.below(from.length)];
  invariant(chosen !== undefined, "the list of choices is not empty");
  return chosen;
}

/** Returns up to `count` different elements, in random order. */
export function pickSome<T>(random: Random, from: readonly T[], count: number): T[] {
  const left = [...from];
  return Array.from({ length: Math.min(count, from.length) }).flatMap(() =>
    left.splice(random.below(left.length), 1),
  );
}

/** Returns a name with a probability that is proportional to its weight. */
export function weighted<Name extends string>(random: Random, weights: Readonly<Record<Name, number>>): Name {
  const entries = Object.entries(weights) as [Name, number][];
  let left = random.below(entries.reduce((sum, [, weight]) => sum + weight, 0));
  const chosen = entries.find(([, weight]) => {
    left -= weight;
    return left < 0;
  });
  invariant(chosen !== undefined, "some weight is positive");
  return chosen[0];
}
