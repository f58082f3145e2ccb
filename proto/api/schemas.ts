import { adminSchemas } from "./admin-schemas.ts";
import { archiveSchemas } from "./archive-schemas.ts";
import { auditSchemas } from "./audit-schemas.ts";
import { dataSchemas } from "./data-schemas.ts";
import { diagnosisSchemas } from "./diagnosis-schemas.ts";
import { historySchemas } from "./history-schemas.ts";
import { leaseSchemas } from "./lease-schemas.ts";
import { monitorSchemas } from "./monitor-schemas.ts";
import { operationSchemas } from "./operation-schemas.ts";
import { rebuildSchemas } from "./rebuild-schemas.ts";
import { requestSchemas } from "./request-schemas.ts";
import { reservationSchemas } from "./reservation-schemas.ts";
import { scrubSchemas } from "./scrub-schemas.ts";
import { snapshotSchemas } from "./snapshot-schemas.ts";
import { standbySchemas } from "./standby-schemas.ts";
import { tokenSchemas } from "./token-schemas.ts";
import { topSchemas } from "./top-schemas.ts";
import { undoSchemas } from "./undo-schemas.ts";

type Schemas = typeof adminSchemas &
  typeof archiveSchemas &
  typeof scrubSchemas &
  typeof auditSchemas &
  typeof snapshotSchemas &
  typeof standbySchemas &
  typeof rebuildSchemas &
  typeof tokenSchemas &
  typeof dataSchemas &
  typeof diagnosisSchemas &
  typeof historySchemas &
  typeof undoSchemas &
  typeof leaseSchemas &
  typeof monitorSchemas &
  typeof topSchemas &
  typeof operationSchemas &
  typeof reservationSchemas &
  typeof requestSchemas;

/**
 * Every JSON object of the HTTP API, as a JSON Schema (2020-12). The server validates requests against these
 * schemas, handlers and clients derive their types from them, and the OpenAPI document includes them.
 */
export const apiSchemas: Schemas = {
  ...dataSchemas,
  ...operationSchemas,
  ...reservationSchemas,
  ...historySchemas,
  ...undoSchemas,
  ...leaseSchemas,
  ...snapshotSchemas,
  ...requestSchemas,
  ...adminSchemas,
  ...archiveSchemas,
  ...scrubSchemas,
  ...standbySchemas,
  ...rebuildSchemas,
  ...tokenSchemas,
  ...auditSchemas,
  ...monitorSchemas,
  ...topSchemas,
  ...diagnosisSchemas,
};

export type SchemaName = keyof Schemas;

/** The TypeScript type that a schema describes. */
export type ApiType<Name extends SchemaName> = Described<Schemas[Name]>;

type Described<Schema> = Schema extends { readonly $ref: `#/components/schemas/${infer Name}` }
  ? Name extends SchemaName
    ? ApiType<Name>
    : never
  : Schema extends { readonly enum: readonly (infer Choice)[] }
    ? Choice
    : Schema extends { readonly anyOf: readonly (infer Choice)[] }
      ? Described<Choice>
      : Schema extends { readonly items: infer Item }
        ? readonly Described<Item>[]
        : Schema extends { readonly properties: infer Properties }
          ? DescribedObject<
              Properties,
              Schema extends { readonly required: readonly (infer Name)[] } ? Name : never
            >
          : Schema extends { readonly additionalProperties: infer Value }
            ? Readonly<Record<string, Described<Value>>>
            : Schema extends { readonly type: readonly (infer Type)[] }
              ? Plain[Type & keyof Plain]
              : Schema extends { readonly type: infer Type }
                ? Plain[Type & keyof Plain]
                : unknown;

type DescribedObject<Properties, Required> = {
  readonly [Name in keyof Properties as Name extends Required ? Name : never]: Described<Properties[Name]>;
} & {
  readonly [Name in keyof Properties as Name extends Required ? never : Name]?: Described<Properties[Name]>;
};

interface Plain {
  readonly string: string;
  readonly integer: number;
  readonly number: number;
  readonly boolean: boolean;
  readonly null: null;
}
