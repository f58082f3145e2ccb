// @module-tag slow
import { expect, it } from "vitest";
import { openApi } from "#router/http";
import { calmLink } from "#transport/testing";
import { type FocusedRun, runFocused } from "../run.ts";
import { Api } from "./api.ts";
import { partCount, planWith, slowLinks } from "./mod.ts";

/** These are served by one process alone, or are another form of an operation that a script uses. */
const omitted =
  /^HEAD | \/v1\/ks\/| \/v1\/kv$| \/v1\/multiplex$| \/(?!v1\/)| \/v1\/(local|access|activity|slow-requests|setting-descriptions|top|views)$/;

function routesOfApi(): string[] {
  const { paths } = openApi("test") as { paths: Record<string, object> };
  return Object.entries(paths)
    .flatMap(([path, item]) => Object.keys(item).map((method) => `${method.toUpperCase()} ${path}`))
    .filter((route) => /^[A-Z]{3,6} /.test(route) && !omitted.test(route));
}

it("R144: every operation of the API finishes with a round trip of one second", async () => {
  const slowest = { ...slowLinks, plan: (seed: number) => planWith(seed, 1_000) };
  const finished = new Set<string>();
  for (let seed = 1; seed <= partCount; seed++) {
    const { violation, report, exercised } = await runFocused(slowest, seed);
    expect(violation, report).toBeUndefined();
    for (const route of Object.keys(exercised)) finished.add(route);
  }
  expect(routesOfApi().filter((route) => !finished.has(route))).toEqual([]);
}, 600_000);

it.each([1, 2, 4])(
  "R144: a revocation that is repeated at another node after 6 s ends within 15 s (seed %i)",
  async (seed) => {
    let outcome: string | undefined;
    const phases = async (run: FocusedRun) => {
      await run.form();
      const api = new Api(run, run.world.random.fork("a"));
      await run.complete("the revocation ends", 60_000, async () => {
        const { id: lease } = await api.call<{ id: string }>("POST /v1/leases", { body: { ttl: "1h" } });
        for (const key of "abcdef") {
          const put = { key: `leased/${key}`, value: "1", lease };
          await api.call("POST /v1/txn", { body: { then: [{ put }] } });
        }
        run.cluster.setNetwork({ ...calmLink, ...run.plan.network });
        await run.sleep(2_000);
        // The leader of the lease's shard starts its own cleanup meanwhile, with the shortest limit.
        for (const [attempt, timeoutMs] of [6_000, 9_000].entries()) {
          outcome = undefined;
          const { leases } = run.cluster.nodes[(seed + attempt) % 3]!.process!.services;
          leases.revoke({ lease, timeoutMs }, ({ kind }) => (outcome = kind));
          while (outcome === undefined) await run.sleep(50);
          if (outcome === "revoked") break;
        }
        return outcome;
      });
    };
    const size = { nodes: 3, shards: 3, statelessRouters: 0, early: false };
    const plan = () => ({ ...planWith(seed, 700), ...size });
    const { violation, report } = await runFocused({ ...slowLinks, plan, phases }, seed);
    expect(violation, report).toBeUndefined();
    expect(outcome).toBe("revoked");
  },
  120_000,
);
