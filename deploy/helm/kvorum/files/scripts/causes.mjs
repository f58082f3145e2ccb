/**
 * Tells apart the causes of an error by its fields.
 * @module
 */
import { Rejection } from "./api.mjs";

/**
 * @typedef {object} Problem
 * @property {number} [missing_founders]
 * @property {{ too_few_replicas?: boolean }[]} [blockers]
 */

/**
 * @param {unknown} error
 * @returns {Problem} empty unless the error is a response with a problem document
 */
function problemOf(error) {
  try {
    return error instanceof Rejection ? { ...JSON.parse(error.text) } : {};
  } catch {
    return {};
  }
}

/**
 * Whether `can-stop` has failed for a group that cannot do without any voter.
 * @param {unknown} error
 */
export function hasTooFewReplicas(error) {
  const { blockers = [] } = problemOf(error);
  return blockers.some((blocker) => blocker.too_few_replicas);
}

/**
 * Whether the node that responded waits for further founders.
 * @param {unknown} error
 */
export function lacksFounders(error) {
  return (problemOf(error).missing_founders ?? 0) > 0;
}
