export type Liveness = "up" | "suspect" | "down";

export interface LivenessFacts {
  /** Time since the node's last report, or since the start of the placement term. */
  readonly ageMs: number;
  /** The part of that time in which the node has been a member. */
  readonly silentMs: number;
  /** The placement leader has lost its own link to the node (R21). */
  readonly linkLost: boolean;
  /** Its store is damaged, or the log records it as down and it has not reported in this placement term. */
  readonly loggedDown: boolean;
  /** How many live nodes share a group with the node, and how many of them cannot reach it either. */
  readonly witnesses: number;
  readonly missedBy: number;
  readonly suspectAfterMs: number;
  readonly downAfterMs: number;
}

/**
 * Classifies a node. It is `suspect` as soon as its link is lost or its reports stop, and then receives
 * nothing new. It is `down`, which starts repair, only after a long silence that most witnesses confirm
 * (R32). Otherwise a broken link to the placement leader alone would move every replica off a healthy node.
 */
export function livenessOf(f: LivenessFacts): Liveness {
  if (f.loggedDown) return "down";
  if (f.ageMs < f.suspectAfterMs && !f.linkLost) return "up";
  const confirmed = f.witnesses === 0 || f.missedBy * 2 > f.witnesses;
  return f.silentMs >= f.downAfterMs && confirmed ? "down" : "suspect";
}
