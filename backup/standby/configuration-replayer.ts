import { getSettings, listKeyspaces } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { BackupError } from "../base/errors.ts";
import { applyKeyspaceOptions, applySettings, applyTokens } from "../configuration/apply.ts";
import type { Configuration } from "../format/configuration.ts";
import { fetchStatus } from "./state.ts";

/** How often an unchanged configuration is checked, for keyspaces that the standby has created since. */
const checkEveryMs = 2_000;

/**
 * Gives a standby the latest configuration of its archive (R95). A failure is reported and retried, and never
 * stops the keys.
 */
export class ConfigurationReplayer {
  readonly #context: Environment;
  #checked:
    | { readonly configuration: Configuration; readonly isLoading: boolean; readonly atMs: number }
    | undefined;
  /** The configuration that was applied last, and the standby's keyspaces at that time, as JSON. */
  #applied = "";
  /** The warnings of the last attempt, which are not repeated. */
  #warnings: readonly string[] = [];

  constructor(context: Environment) {
    this.#context = context;
  }

  /** @param isLoading - the keyspaces get their options later, so that no history records the load */
  async follow(configuration: Configuration | undefined, isLoading: boolean): Promise<void> {
    if (configuration === undefined) return this.#warn(["the archive has no configuration to follow yet"]);
    const atMs = this.#context.clock.nowMs();
    const last = this.#checked;
    const isSame = last?.configuration === configuration && last.isLoading === isLoading;
    if (isSame && atMs - last.atMs < checkEveryMs) return;
    this.#checked = { configuration, isLoading, atMs };
    try {
      await this.#apply(configuration, isLoading);
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      this.#warn([`the configuration is not applied yet: ${error.message}`]);
    }
  }

  async #apply(configuration: Configuration, isLoading: boolean): Promise<void> {
    const { cluster } = this.#context;
    const { settings = {}, keyspaces, tokens } = configuration;
    const listed = isLoading ? [] : await listKeyspaces(cluster.open());
    const next = JSON.stringify([configuration, listed.map(({ serial }) => serial)]);
    if (next === this.#applied) return;
    // No position fences these changes, and a promotion may have passed during a wait for the store (R82).
    const { state } = await fetchStatus(cluster);
    if (state !== "loading" && state !== "following") return;
    // The standby may lag, so it must still accept the values from before a limit was lowered.
    const { max_value_bytes: limit } = await getSettings(cluster);
    const missed = [
      ...(await applySettings(cluster, settings, Number(limit))),
      ...(await applyKeyspaceOptions(cluster, isLoading ? [] : keyspaces)),
      ...(tokens === undefined
        ? ["stored tokens: the archive has none"]
        : await applyTokens(cluster, tokens)),
    ];
    this.#applied = next;
    this.#warn(missed.map((text) => `not followed: ${text}`));
  }

  #warn(warnings: readonly string[]): void {
    for (const text of warnings) if (!this.#warnings.includes(text)) this.#context.log(`warning: ${text}`);
    this.#warnings = warnings;
  }
}
