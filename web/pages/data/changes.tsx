import { bytes, time } from "../../logic/format.ts";
import { visible } from "../../logic/keys.ts";
import { Badge, Card, Notice } from "../../ui/basics.tsx";
import { type Column, Table } from "../../ui/table.tsx";
import type { Follow, SeenChange } from "./use-follow.ts";

export function Changes({
  follow,
  linkTo,
}: {
  readonly follow: Follow;
  readonly linkTo: (to: { readonly key: string }) => string;
}) {
  const { isOn, isReady, changes, stopped } = follow;
  const columns: Column<SeenChange>[] = [
    { title: "Time", class: "muted", cell: ({ atMs }) => time(atMs) },
    { title: "Change", cell: ({ type }) => <Badge tone={type === "put" ? "info" : "warning"}>{type}</Badge> },
    { title: "Key", class: "wide mono", cell: ({ key }) => <a href={linkTo({ key })}>{visible(key)}</a> },
    { title: "Size", class: "number", cell: (change) => bytes(change.bytes) },
  ];
  return (
    <Card
      title="Changes"
      note={isOn && <Badge tone={isReady ? "good" : "neutral"}>{isReady ? "live" : "connecting"}</Badge>}
    >
      {stopped !== undefined && <Notice tone="warning">Stopped: {stopped}.</Notice>}
      <Table
        columns={columns}
        rows={changes}
        keyOf={({ number }) => number}
        pageRows={10}
        empty="No key with this prefix has changed yet."
      />
    </Card>
  );
}
