import type { Archive, Cluster } from "../../api/types.ts";
import { ageText, gapsText, holdsText, periodText, stateText, toneOf } from "../../logic/archives.ts";
import { Badge, Card } from "../../ui/basics.tsx";
import { type Column, Table } from "../../ui/table.tsx";

const columns: readonly Column<Archive>[] = [
  { title: "Archive", class: "wide", cell: ({ id, location }) => <span title={id}>{location}</span> },
  { title: "State", cell: (archive) => <Badge tone={toneOf(archive)}>{stateText(archive)}</Badge> },
  { title: "Holds", cell: holdsText },
  { title: "Restorable", class: "wide", cell: ({ restorable }) => periodText(restorable) },
  {
    title: "Gaps",
    class: "number",
    cell: (archive) => <span title={gapList(archive)}>{gapsText(archive)}</span>,
  },
  { title: "Last check", class: "number", cell: (archive) => ageText(archive.check_age_ms) },
  { title: "Last contact", class: "number", cell: (archive) => ageText(archive.contact_age_ms) },
];

function gapList({ gaps }: Archive): string {
  return gaps.map((gap) => `${periodText(gap)}: ${gap.reason}`).join("\n");
}

export function Archives({ cluster: { archives } }: { readonly cluster: Cluster }) {
  if (archives.length === 0) return null;
  return (
    <Card title="Archives">
      <Table columns={columns} rows={archives} keyOf={({ id }) => id} empty="" stacks />
    </Card>
  );
}
