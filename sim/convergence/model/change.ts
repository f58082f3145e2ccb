import type { GroupId, NodeId } from "#proto";

/** Something that has happened to a group, whether or not placement knows of it. */
export type Change = { readonly group: GroupId } & (
  | { readonly kind: "transfer"; readonly from: NodeId; readonly to: NodeId }
  | { readonly kind: "copied"; readonly to: NodeId; readonly bytes: number }
  | { readonly kind: "elected" | "added" | "removed"; readonly node: NodeId }
  | { readonly kind: "split" | "freeze" | "merge" | "seal" | "thaw" }
);
