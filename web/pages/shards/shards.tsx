import { useState } from "preact/hooks";
import type { Keyspace, Status } from "../../api/types.ts";
import { unhealthyOf } from "../../logic/conditions.ts";
import { count, plural } from "../../logic/format.ts";
import { appendHistory, type HeatRow } from "../../logic/heat.ts";
import { hrefOf, type Route } from "../../logic/route.ts";
import { fromShardMap, isUnhealthy, movesOf } from "../../logic/shard-map.ts";
import { navigate } from "../../state/browser.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { useAction } from "../../state/use-action.ts";
import { pauseMsFor } from "../../state/use-cluster.ts";
import { useKeyspaces } from "../../state/use-keyspaces.ts";
import { usePoll, useRefresh } from "../../state/use-poll.ts";
import { Empty, Failure, Loaded, PageHead, Select, submitting } from "../../ui/basics.tsx";
import { ShardMapCard } from "./map.tsx";
import { ShardPage } from "./shard.tsx";
import { ShardTable } from "./shard-table.tsx";

const historyPauseMs = 10_000;

export function ShardsPage({ parameters }: Route) {
  const { cluster } = useDashboard();
  const { id, keyspace: name, node } = parameters;
  const status = cluster.data?.status;
  const keyspaces = useKeyspaces();
  return (
    <Loaded from={keyspaces}>
      {(all) => {
        if (id !== undefined) return <ShardPage key={id} id={Number(id)} keyspaces={all} />;
        const keyspace =
          all.find((one) => one.name === (name ?? "default")) ?? (name === undefined ? all[0] : undefined);
        if (keyspace === undefined) return <Empty>There is no keyspace {name ?? "yet"}.</Empty>;
        if (status === undefined) return <Loaded from={cluster}>{() => null}</Loaded>;
        return (
          <KeyspaceShards key={keyspace.name} keyspace={keyspace} all={all} status={status} node={node} />
        );
      }}
    </Loaded>
  );
}

interface KeyspaceShardsProps {
  readonly keyspace: Keyspace;
  readonly all: readonly Keyspace[];
  readonly status: Status;
  readonly node: string | undefined;
}

function KeyspaceShards({ keyspace, all, status, node }: KeyspaceShardsProps) {
  const { api, cluster } = useDashboard();
  const { name } = keyspace;
  const map = usePoll(
    name,
    // The moves in `status` are of another moment, and would not match the replicas.
    async () => {
      const [listed, running] = await Promise.all([
        api.poll.getShardMap({ keyspace: name }),
        api.poll.listOperations({ state: "running" }),
      ]);
      return { shards: fromShardMap(listed), moves: movesOf(running) };
    },
    pauseMsFor(status),
  );
  // The verdict at the top and the map are separate polls, so a change in one updates the other at once.
  const { user, internal } = status.cluster.shard_conditions;
  const unhealthy = map.data?.shards.filter(isUnhealthy).length ?? 0;
  useRefresh(map, Math.sign(unhealthyOf(user)));
  useRefresh(cluster, Math.sign(unhealthy));
  const history = usePoll<readonly HeatRow[]>(
    name,
    async (rows = []) =>
      appendHistory(rows, await api.poll.getLoadHistory({ keyspace: name, after: rows.at(-1)?.atMs ?? 0 })),
    historyPauseMs,
  );
  const [key, setKey] = useState("");
  const search = useAction();
  const find = (): void =>
    search.run(async () =>
      navigate(hrefOf("shards", { id: (await api.kv.admin.locateKey({ key, keyspace: name })).shard })),
    );
  return (
    <>
      <PageHead title="Shards">
        <Select
          label="Keyspace"
          value={name}
          options={all.map((one) => [
            one.name,
            `${one.name} (${one.partition}, ${plural(one.shards, "shard")})`,
          ])}
          onChange={(next) => navigate(hrefOf("shards", { keyspace: next }))}
        />
        <form class="controls" onSubmit={submitting(find)}>
          <input
            type="text"
            aria-label="Key"
            placeholder="Key"
            value={key}
            onInput={(event) => setKey(event.currentTarget.value)}
          />
          <button type="submit" disabled={key === ""}>
            Find its shard
          </button>
        </form>
      </PageHead>
      <Failure error={search.error} />
      {(all.length > 1 || unhealthyOf(internal) > 0) && (
        <p class="note">
          {all.length > 1 &&
            `All keyspaces together have ${plural(user.total, "shard")}, ${count(unhealthyOf(user))} of them unhealthy. `}
          {unhealthyOf(internal) > 0 &&
            `The internal keyspace, which these counts omit, has ${plural(unhealthyOf(internal), "unhealthy shard")}.`}
        </p>
      )}
      <Loaded from={map}>
        {({ shards, moves }) => (
          <>
            <ShardMapCard
              shards={shards}
              moves={moves}
              keyspace={keyspace}
              status={status}
              history={history}
            />
            <ShardTable shards={shards} moves={moves} keyspace={keyspace} nodes={status.nodes} node={node} />
          </>
        )}
      </Loaded>
    </>
  );
}
