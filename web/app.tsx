import { useEffect, useMemo, useState } from "preact/hooks";
import { KvorumError } from "#client";
import { Api } from "./api/api.ts";
import type { Access } from "./api/types.ts";
import { permissionsOf } from "./logic/permissions.ts";
import { SignIn } from "./pages/access.tsx";
import { Shell } from "./shell.tsx";
import { ThemeContext, useStored, useTheme } from "./state/browser.ts";
import { DashboardContext } from "./state/dashboard.ts";
import { hasUnsaved, maySignOut } from "./state/unsaved.ts";
import { useCluster } from "./state/use-cluster.ts";
import { type Polled, usePoll } from "./state/use-poll.ts";
import { useUndo } from "./state/use-undo.ts";
import { Loaded } from "./ui/basics.tsx";

/** Also how soon a token that may not see the cluster notices a lost connection. */
const accessPauseMs = 10_000;

/**
 * Asks for a token if the server needs one. The token is kept for this tab only, and is never in a URL or
 * cookie.
 */
export function App() {
  const [theme, toggleTheme] = useTheme();
  const [token, setToken] = useStored("sessionStorage", "kvorum.token");
  const [attempt, setAttempt] = useState(0);
  const api = useMemo(() => new Api(token), [token]);
  const access = usePoll<Access>(`${attempt} ${token}`, () => api.access(), accessPauseMs);
  const signIn = (next: string | undefined): void => {
    setToken(next);
    setAttempt(attempt + 1);
  };
  // The form would replace what is unsaved, so the shell offers it instead.
  if (KvorumError.is(access.error, "unauthenticated") && !hasUnsaved())
    return <SignIn isRejected={token !== undefined} onToken={signIn} />;
  if (access.data === undefined) return <Loaded from={access}>{() => null}</Loaded>;
  return (
    <ThemeContext.Provider value={theme}>
      <SignedIn
        api={api}
        access={access.data}
        check={access}
        signOut={() => maySignOut() && signIn(undefined)}
        toggleTheme={toggleTheme}
      />
    </ThemeContext.Provider>
  );
}

interface SignedInProps {
  readonly api: Api;
  readonly access: Access;
  readonly check: Polled<Access>;
  readonly signOut: () => void;
  readonly toggleTheme: () => void;
}

function SignedIn({ api, access, check, signOut, toggleTheme }: SignedInProps) {
  const may = permissionsOf(access);
  const cluster = useCluster(api, may.seesCluster);
  const undo = useUndo(api);
  const isRejected = KvorumError.is(cluster.error, "unauthenticated", "forbidden");
  // The token was revoked or restricted while the page was open.
  useEffect(() => {
    if (isRejected) check.refresh();
  }, [isRejected]);
  const { error } = may.seesCluster ? cluster : check;
  const isRevoked = KvorumError.is(check.error, "unauthenticated");
  return (
    <DashboardContext.Provider value={{ api, access, may, cluster, undo, signOut }}>
      <Shell
        connectionError={isRejected || isRevoked ? undefined : error}
        isRevoked={isRevoked}
        toggleTheme={toggleTheme}
      />
    </DashboardContext.Provider>
  );
}
