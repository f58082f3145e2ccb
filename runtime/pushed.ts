/**
 * Appends `item` to `list` and returns the list, or returns a new array if `list` is empty.
 *
 * Use it for arrays that sit idle for long and are then handed off with their content. V8 promotes an idle
 * array to the old generation, and anything that an old array refers to survives until a full collection,
 * even after the array is unreachable.
 */
export function pushed<T>(list: T[], item: T): T[] {
  if (list.length === 0) return [item];
  list.push(item);
  return list;
}
