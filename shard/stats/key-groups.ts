/**
 * Keys that share a prefix up to a separator form a group, such as a directory, a collection or a queue's
 * partition. They tend to be listed and written together, so a split cuts as few groups as it can. Keys are
 * strings from `latin1Of`.
 * @module
 */

/** `!` ends a collection's name and each part of a tuple. Redis applications use `:`. */
const separators = "/!:";

/** The number of groups that contain both keys. */
export function sharedGroups(a: string, b: string): number {
  let groups = 0;
  for (let at = 0; at < a.length && a[at] === b[at]; at++) {
    if (separators.includes(a.charAt(at))) groups += 1;
  }
  return groups;
}

/** The prefix of the group of `key` that lies within `depth` others; undefined if the key is in none. */
export function groupPrefix(key: string, depth: number): string | undefined {
  let groups = 0;
  for (let at = 0; at < key.length; at++) {
    if (!separators.includes(key.charAt(at))) continue;
    if (groups === depth) return key.slice(0, at + 1);
    groups += 1;
  }
  return undefined;
}

/** A boundary above `before` and at most `after` that cuts only the groups that contain both. */
export function boundaryBetween(before: string, after: string): string {
  return groupPrefix(after, sharedGroups(before, after)) ?? after;
}

/** The shortest boundary above `before` and at most `after`. It cuts only the prefixes of both. */
export function shortestBetween(before: string, after: string): string {
  let shared = 0;
  while (shared < before.length && before[shared] === after[shared]) shared += 1;
  return after.slice(0, shared + 1);
}

/** The number of groups that can have keys on both sides of a boundary. */
export function groupsCutBy(boundary: string): number {
  return sharedGroups(boundary.slice(0, -1), boundary);
}
