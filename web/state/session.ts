import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Api } from "../api/api.ts";
import type { Access } from "../api/types.ts";
import type { Permissions } from "../logic/permissions.ts";
import type { ClusterState } from "./use-cluster.ts";
import type { Polled } from "./use-poll.ts";

/** What every page needs once the server has accepted the token. */
export interface Session {
  readonly api: Api;
  readonly access: Access;
  readonly may: Permissions;
  readonly cluster: Polled<ClusterState>;
  readonly signOut: () => void;
}

export const SessionContext = createContext<Session | undefined>(undefined);

export function useSession(): Session {
  const session = useContext(SessionContext);
  if (session === undefined) throw new Error("a page was rendered without a session");
  return session;
}
