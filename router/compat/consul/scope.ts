/**
 * Consul's data centres, namespaces and partitions each have their own keys. A cluster has one set of keys,
 * so it rejects a request for any other; serving it would read or overwrite the wrong data.
 * @module
 */
import { Problem, type ServerExchange } from "#router/http";
import { Parameters } from "../parameters.ts";

/** Consul's default. */
export const defaultDatacenter = "dc1";

/** For each query parameter that selects a part of Consul, the header that does the same. */
const scopeHeaders = { ns: "x-consul-namespace", partition: "x-consul-partition" } as const;

/** @throws Problem bad_parameter */
export function checkScope({ target, headers }: ServerExchange, datacenter: string): void {
  const parameters = new Parameters(target.query);
  for (const name of ["dc", "datacenter"]) {
    const given = parameters.text(name) || datacenter;
    // Consul keeps the name of a data centre in lower case.
    if (given.toLowerCase() === datacenter.toLowerCase()) continue;
    throw new Problem(
      "bad_parameter",
      `No path to datacenter ${quoted(given)}: this cluster is ${quoted(datacenter)}. Use the other cluster's ` +
        "address, or name this one with --consul-datacenter",
    );
  }
  for (const [name, header] of Object.entries(scopeHeaders)) {
    checkDefault(`parameter ${name}`, parameters.text(name));
    checkDefault(`header ${header}`, headers[header]);
  }
  for (const name of ["peer", "sameness-group"])
    if (parameters.text(name))
      throw new Problem(
        "bad_parameter",
        `parameter ${name}: peers are not supported; use the peer's address`,
      );
}

/**
 * Checks the fields of an operation or a session.
 * @param fields - by lower-case name
 * @throws Problem bad_parameter
 */
export function checkScopeFields(fields: ReadonlyMap<string, unknown>): void {
  checkDefault("field Namespace", fields.get("namespace"));
  checkDefault("field Partition", fields.get("partition"));
}

function checkDefault(subject: string, value: unknown): void {
  if (value == null || value === "" || value === "default") return;
  throw new Problem(
    "bad_parameter",
    `${subject}: only "default" exists, not ${quoted(String(value))}. Put the name in a prefix of the keys instead`,
  );
}

function quoted(name: string): string {
  return JSON.stringify(name.slice(0, 64));
}
