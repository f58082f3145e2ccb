import type { ApiType } from "#proto";
import { openApi } from "../../api/api.ts";
import { asDocument, fetchAll, fetchOne, print, printList } from "../../api/documents.ts";
import { durationOf } from "../../api/keys.ts";
import { type Action, withActions } from "../../args/actions.ts";
import { idempotencyId, leaseTtl } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Run } from "../../command.ts";
import { type Column, facts, table } from "../../output/table.ts";

const columns: readonly Column<ApiType<"ListedLease">>[] = [
  { title: "ID", cell: (lease) => lease.id },
  { title: "TTL MS", cell: (lease) => lease.ttl_ms, right: true },
  { title: "EXPIRES", cell: (lease) => lease.expires },
  { title: "KEYS", cell: (lease) => lease.key_count, right: true },
];

const keyColumns: readonly Column<{ readonly keyspace?: unknown; readonly key?: unknown }>[] = [
  { title: "KEYSPACE", cell: ({ keyspace }) => String(keyspace) },
  { title: "KEY", cell: ({ key }) => (typeof key === "string" ? key : JSON.stringify(key)) },
];

const pathOf = (id: string): string => `/v1/leases/${encodeURIComponent(id)}`;

const list: Action = {
  flags: [],
  run: async (context) =>
    printList(context, columns, await fetchAll<"ListedLease">(openApi(context), "/v1/leases")),
};

/** Prints only the id, for use in `$(…)`. */
const grant: Action = {
  flags: [leaseTtl, idempotencyId],
  run: async (context) => {
    const ttl = durationOf(context.values.get(leaseTtl));
    if (ttl === undefined) throw new UsageError("leases grant: --ttl is required");
    const granted = asDocument(
      await openApi(context).json({
        method: "POST",
        path: "/v1/leases",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ ttl }),
        once: true,
        idempotencyKey: context.values.get(idempotencyId),
      }),
    );
    return print(context, granted, () => `${granted["id"]}\n`);
  },
};

const show: Action = {
  names: "id",
  flags: [],
  run: async (context, id) => {
    const lease = await fetchOne<"Lease">(context, pathOf(id));
    const { keys, ...head } = lease;
    return print(context, lease, () => `${facts(Object.entries(head))}\n${table(keyColumns, keys)}`);
  },
};

const renew: Action = {
  names: "id",
  flags: [],
  run: async (context, id) => {
    const request = { method: "POST", path: `${pathOf(id)}/renew`, harmless: true } as const;
    const renewed = asDocument(await openApi(context).json(request));
    return print(context, renewed, () => `expires ${renewed["expires"] ?? "never"}\n`);
  },
};

const revoke: Action = {
  names: "id",
  flags: [],
  run: async (context, id) => {
    const revoked = asDocument(
      await openApi(context).json({ method: "DELETE", path: pathOf(id), harmless: true }),
    );
    return print(context, revoked, () =>
      revoked["deleted"] === true ? "revoked\n" : "the lease had already ended\n",
    );
  },
};

/** `kvorum leases [grant|show|renew|revoke ID]` */
export const leases: Run = withActions("leases", [leaseTtl, idempotencyId], list, {
  grant,
  show,
  renew,
  revoke,
});
