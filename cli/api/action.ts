import { randomBytes } from "node:crypto";
import type { Api } from "./api.ts";
import type { Request } from "./request.ts";

/** A new id for all writes of one command, such as `import-3fa9c1d207be`. */
export function newAction(command: string): string {
  return `${command}-${randomBytes(6).toString("hex")}`;
}

/** Labels every write through `api` with an action, by which an undo can select them. */
export function withAction(api: Api, action: string): Api {
  const labelled = (request: Request): Request => ({
    ...request,
    headers: { ...request.headers, "kvorum-action": action },
  });
  return {
    ...api,
    call: (request) => api.call(labelled(request)),
    json: (request) => api.json(labelled(request)),
  };
}
