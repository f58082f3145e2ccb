import type { Grant } from "../api/types.ts";
import { grantsOf, grantText } from "../logic/permissions.ts";
import { hrefOf } from "../logic/route.ts";
import { useDashboard } from "../state/dashboard.ts";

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

/** A link to the keys of each grant of the user's token. */
export function GrantLinks({ view }: { readonly view?: string | undefined }) {
  return (
    <>
      {grantsOf(useDashboard().access, "read").map((grant) => (
        <a
          key={grantText(grant)}
          href={hrefOf("data", { keyspace: grant.keyspace, prefix: grant.prefix, view })}
        >
          {grantText(grant)}
        </a>
      ))}
    </>
  );
}
