import type { Backend } from "../server/service.ts";
import type { NodeName } from "./failures.ts";

/** The dependencies of the handlers of Kvorum's own API. */
export interface HandlerContext extends Backend {
  readonly nodeName: NodeName;
}
