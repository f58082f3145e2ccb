/** One operation of an OpenAPI document, with its references resolved. */
export interface DocumentedOperation {
  readonly id: string;
  readonly method: string;
  readonly path: string;
  readonly parameters: readonly DocumentedParameter[];
  readonly requestBody?: { readonly content: Readonly<Record<string, unknown>> };
  /** By status, or `default`. A response's `name` is its key in the document's components. */
  readonly responses: Readonly<Record<string, DocumentedResponse>>;
}

export interface DocumentedParameter {
  readonly name: string;
  readonly in: "path" | "query" | "header";
  readonly required?: boolean;
  readonly example?: unknown;
}

export interface DocumentedResponse {
  readonly name: string;
  readonly description: string;
  readonly content?: Readonly<Record<string, { readonly schema: unknown }>>;
}

type Json = Readonly<Record<string, unknown>>;

export function operationsOf(document: Json): readonly DocumentedOperation[] {
  const find = (value: Json): Json => {
    const pointer = value["$ref"];
    if (typeof pointer !== "string") return value;
    const found = pointer
      .slice(2)
      .split("/")
      .reduce<unknown>((at, name) => (at as Json)[name], document);
    if (found === undefined) throw new Error(`there is no ${pointer}`);
    return { name: pointer.split("/").at(-1), ...(found as Json) };
  };
  return Object.entries(document["paths"] as Record<string, Json>).flatMap(([path, item]) => {
    const { parameters: common, ...operations } = item;
    return Object.entries(operations as Record<string, Json>).map(([method, operation]) => ({
      ...operation,
      id: String(operation["operationId"]),
      method: method.toUpperCase(),
      path,
      parameters: [...(common as Json[]), ...(operation["parameters"] as Json[])].map(
        (parameter) => find(parameter) as unknown as DocumentedParameter,
      ),
      responses: Object.fromEntries(
        Object.entries(operation["responses"] as Record<string, Json>).map(([status, response]) => [
          status,
          find(response) as unknown as DocumentedResponse,
        ]),
      ),
    }));
  });
}

/** The error codes that an operation may return, each with its status. Status 0 means any. */
export function errorsOf({ responses }: DocumentedOperation): ReadonlyMap<string, number> {
  const errors = Object.entries(responses).filter(([status]) => !/^[23]/.test(status));
  return new Map(
    errors.flatMap(([status, { description }]) =>
      [...description.matchAll(/`(\w+)`/g)].map(([, code = ""]) => [code, Number(status) || 0] as const),
    ),
  );
}
