import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Api } from "../api/api.ts";
import type { Access } from "../api/types.ts";
import type { Permissions } from "../logic/permissions.ts";
import type { ClusterState } from "./use-cluster.ts";
import type { Polled } from "./use-poll.ts";
import type { Undoing } from "./use-undo.ts";

/** What every page needs once the server has accepted the token. */
export interface Dashboard {
  readonly api: Api;
  readonly access: Access;
  readonly may: Permissions;
  readonly cluster: Polled<ClusterState>;
  /** The latest real undo, which goes on while the user opens other pages. */
  readonly undo: Undoing;
  readonly signOut: () => void;
}

export const DashboardContext = createContext<Dashboard | undefined>(undefined);

export function useDashboard(): Dashboard {
  const dashboard = useContext(DashboardContext);
  if (dashboard === undefined) throw new Error("a page was rendered outside the dashboard");
  return dashboard;
}
