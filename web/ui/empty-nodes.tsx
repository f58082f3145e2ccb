import type { Cluster } from "../api/types.ts";
import { names } from "../logic/format.ts";
import { withOwnAdvice } from "../logic/plans.ts";
import { Notice } from "./basics.tsx";

interface EmptyNodesProps {
  readonly title: string;
  readonly groups: Cluster["empty_nodes"] | undefined;
  /** What splits shards, if this page has its own name for that. */
  readonly advice?: string;
}

/** Why nodes hold no data, and when that changes. */
export function EmptyNodes({ title, groups = [], advice }: EmptyNodesProps) {
  return (
    <>
      {groups.map(({ nodes, reason }) => (
        <Notice key={reason} tone="info">
          <strong>
            {title} {names(nodes)}:
          </strong>{" "}
          {withOwnAdvice(reason, advice)}.
        </Notice>
      ))}
    </>
  );
}
