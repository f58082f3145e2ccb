import type { Grant } from "../api/types.ts";
import { grantText } from "../logic/permissions.ts";

export function Grants({ grants }: { readonly grants: readonly Grant[] }) {
  return (
    <span class="badges grants">
      {grants.map((grant) => (
        <span key={grantText(grant)} class={`chip ${grant.role === "admin" ? "warning" : "neutral"}`}>
          {grantText(grant)}
        </span>
      ))}
    </span>
  );
}
