import type { Cluster } from "../api/types.ts";
import { names } from "../logic/format.ts";
import { Notice } from "./basics.tsx";

interface EmptyNodesProps {
  readonly title: string;
  /** An earlier release reports none. */
  readonly groups: Cluster["empty_nodes"];
}

/** Why nodes hold no data, and when that changes. */
export function EmptyNodes({ title, groups = [] }: EmptyNodesProps) {
  return (
    <>
      {groups.map(({ nodes, reason }) => (
        <Notice key={reason} tone="info">
          <strong>
            {title} {names(nodes)}:
          </strong>{" "}
          {reason}.
        </Notice>
      ))}
    </>
  );
}
