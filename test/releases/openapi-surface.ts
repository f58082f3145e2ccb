/** Lists the routes of an OpenAPI document with their parameters, headers and fields. @module */

type Node = Readonly<Record<string, unknown>>;

/** Receives names that belong to a subject, such as the parameters of one route. */
export type Add = (subject: string, names: readonly string[]) => void;

const methods = ["get", "head", "put", "post", "patch", "delete"];

export function addOpenApi(document: Node, add: Add): void {
  const resolve = (value: unknown): Node => resolveIn(document, value);
  const fieldsOf = (body: unknown): string[] =>
    Object.values(resolve(resolve(body)["content"])).flatMap((media) =>
      fieldsIn(document, resolve(media)["schema"], "", []),
    );
  for (const [path, item] of Object.entries(resolve(document["paths"]))) {
    for (const method of methods.filter((name) => name in resolve(item))) {
      const operation = resolve(resolve(item)[method]);
      const route = `${method.toUpperCase()} ${path}`;
      add(`route ${path}`, [method.toUpperCase()]);
      const parameters = [resolve(item), operation].flatMap((owner) => listOf(owner["parameters"]));
      for (const { name, schema } of parameters.map(resolve))
        add(`${route} parameter`, [String(name), ...fieldsIn(document, schema, String(name), [])]);
      add(`${route} request`, fieldsOf(operation["requestBody"]));
      for (const [status, response] of Object.entries(resolve(operation["responses"]))) {
        const subject = status.startsWith("2") ? `${route} response` : "error response";
        add(subject, fieldsOf(response));
        add("response header", Object.keys(resolve(resolve(response)["headers"])));
      }
    }
  }
}

/** Field paths such as `items[].name`, and enumerated values such as `health=healthy`. */
function fieldsIn(document: Node, value: unknown, path: string, parents: readonly Node[]): string[] {
  const schema = resolveIn(document, value);
  if (value === undefined || parents.includes(schema)) return [];
  const below = (child: unknown, childPath: string): string[] =>
    fieldsIn(document, child, childPath, [...parents, schema]);
  const properties = Object.entries(resolveIn(document, schema["properties"])).flatMap(([name, child]) => {
    const childPath = path === "" ? name : `${path}.${name}`;
    return [childPath, ...below(child, childPath)];
  });
  return [
    ...properties,
    ...listOf(schema["enum"]).map((choice) => `${path}=${choice}`),
    ...below(schema["items"], `${path}[]`),
    ...["oneOf", "anyOf", "allOf"].flatMap((key) => listOf(schema[key]).flatMap((one) => below(one, path))),
  ];
}

function resolveIn(document: Node, value: unknown): Node {
  if (typeof value !== "object" || value === null) return {};
  if (!("$ref" in value) || typeof value.$ref !== "string") return value as Node;
  const steps = value.$ref.split("/").slice(1);
  return steps.reduce((node, step) => resolveIn(document, node[step]), document);
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
