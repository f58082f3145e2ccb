import { expect, it } from "vitest";
import { type Admin, Kvorum } from "#client";
import { openApi } from "#router/http";

type Ask = (...args: readonly unknown[]) => Promise<unknown>;

/** The method and path of each admin operation, by its id. */
function documented(): Map<string, string> {
  const { paths } = openApi("test") as { paths: Record<string, Record<string, { operationId?: string }>> };
  const found = Object.entries(paths)
    .filter(([path]) => path.startsWith("/v1/admin/"))
    .flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, { operationId = "" }]) => {
        return [operationId, `${method.toUpperCase()} ${path}`] as const;
      }),
    );
  return new Map(found.filter(([id, path]) => id !== "" && !path.startsWith("HEAD")));
}

it("the client's admin API has every operation of /openapi.json, under the same name", async () => {
  const asked: string[] = [];
  const kv = new Kvorum({
    urls: "http://n1",
    fetch: (url, { method }) => {
      asked.push(`${method} ${new URL(url).pathname}`);
      return Promise.resolve(Response.json({}));
    },
  });
  const found = new Map<string, string>();
  const operations = documented();
  for (const [name, path] of operations) {
    const ask = kv.admin[name as keyof Admin] as Ask | undefined;
    await ask?.(...(path.includes("{") ? ["{name}"] : []));
    if (ask !== undefined)
      found.set(name, decodeURI(asked.at(-1) ?? "").replace("{name}", /\{\w+\}/.exec(path)?.[0] ?? ""));
  }
  expect(found).toEqual(operations);
  expect(operations.size).toBeGreaterThan(25);
  expect(Object.keys(kv.admin).filter((name) => !operations.has(name))).toEqual(["waitForOperation"]);
});
