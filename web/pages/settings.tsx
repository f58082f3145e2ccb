import { useState } from "preact/hooks";
import type { SettingDescription } from "../api/types.ts";
import { capital, errorText } from "../logic/format.ts";
import { parseSetting, type SettingValue, withUnits } from "../logic/settings.ts";
import { useDashboard } from "../state/dashboard.ts";
import { useFocus } from "../state/focus.ts";
import { mayLeavePage, useUnsaved } from "../state/unsaved.ts";
import { useAction } from "../state/use-action.ts";
import { usePoll } from "../state/use-poll.ts";
import { Card, Empty, Loaded, Notice, PageHead, Select } from "../ui/basics.tsx";
import { ConfirmButton } from "../ui/confirm.tsx";
import { type Column, Table } from "../ui/table.tsx";

/** During an upgrade, the placement leader can have a setting that this page's server cannot describe. */
type Setting = Partial<SettingDescription> & { readonly name: string; readonly value: SettingValue };

export function SettingsPage() {
  const { api, cluster, may } = useDashboard();
  const descriptions = usePoll("descriptions", () => api.settingDescriptions());
  const [edited, setEdited] = useState<string | undefined>(undefined);
  const config = cluster.data?.status?.cluster.config;
  const onEnd = (): void => {
    setEdited(undefined);
    document.querySelector<HTMLElement>(`[aria-label="Change ${edited}"]`)?.focus();
  };
  const change: Column<Setting> = {
    title: "",
    cell: ({ name }) => (
      <button
        type="button"
        class="link"
        aria-label={`Change ${name}`}
        onClick={() => name !== edited && mayLeavePage() && setEdited(name)}
      >
        Change
      </button>
    ),
  };
  const columns: Column<Setting>[] = [
    { title: "Setting", class: "mono", cell: ({ name }) => name },
    {
      title: "Value",
      class: "number",
      cell: ({ name, value, default: usual = value }) => (
        <span class={value === usual ? undefined : "chip info"}>{withUnits(name, value)}</span>
      ),
    },
    { title: "Default", class: "number muted", cell: (one) => withUnits(one.name, one.default ?? "–") },
    {
      title: "Meaning",
      class: "wide",
      cell: (setting) => (
        <>
          <Meaning text={setting.meaning ?? ""} />
          {edited === setting.name && <Editor setting={setting} onEnd={onEnd} />}
        </>
      ),
    },
    ...(may.changesCluster ? [change] : []),
  ];
  const table = (all: readonly SettingDescription[]) => {
    if (config === undefined)
      return <Loaded from={cluster}>{() => <Empty>The settings need a quorum.</Empty>}</Loaded>;
    const rows = Object.entries(config).map(([name, value]) => ({
      ...all.find((one) => one.name === name),
      name,
      value,
    }));
    return (
      <Table
        stacks
        columns={columns}
        rows={rows}
        keyOf={({ name }) => name}
        pageRows={rows.length}
        empty=""
      />
    );
  };
  return (
    <>
      <PageHead title="Settings" />
      <Card
        title="Cluster settings"
        note={`A marked value is not the default. A change ${may.changesCluster ? "applies to all nodes at once" : "needs an admin token"}.`}
      >
        <Loaded from={descriptions}>{table}</Loaded>
      </Card>
    </>
  );
}

/** Backticks mark names. */
function Meaning({ text }: { readonly text: string }) {
  return <>{text.split("`").map((part, i) => (i % 2 === 0 ? part : <code key={part}>{part}</code>))}</>;
}

/** How a number of replicas would reduce fault tolerance. */
function Warnings({ name, value }: Pick<Setting, "name" | "value">) {
  const { api } = useDashboard();
  const preview = usePoll(`${name} ${value}`, () =>
    api.kv.admin.changeSettings({ [name]: value, dry_run: true }),
  );
  const warnings = preview.data?.warnings;
  return <strong>{Array.isArray(warnings) && warnings.map((warning) => ` ${capital(warning)}.`)}</strong>;
}

function Editor({ setting, onEnd }: { readonly setting: Setting; readonly onEnd: () => void }) {
  const { api, cluster } = useDashboard();
  const { name, value, valid } = setting;
  const [text, setText] = useState(withUnits(name, value));
  const change = useAction();
  const next = parseSetting(name, text);
  const [original] = useState(text);
  useUnsaved(text === original ? undefined : `Discard the new value of ${name}?`, []);
  const input = useFocus<HTMLInputElement>();
  const save = (): void =>
    change.run(async () => {
      if (typeof next === "string") return;
      await api.kv.admin.changeSettings({ [name]: next });
      cluster.refresh();
      onEnd();
    });
  const flags = ["true", "false"].map((one) => [one, one] as const);
  return (
    <div class="setting-editor">
      <div class="controls">
        {typeof value === "boolean" ? (
          <Select label="New value" value={text} options={flags} onChange={setText} />
        ) : (
          <label class="field">
            <span>New value</span>
            <input
              ref={input}
              type="text"
              value={text}
              onInput={(event) => setText(event.currentTarget.value)}
            />
          </label>
        )}
        <ConfirmButton
          label="Save…"
          class="primary"
          question={`Change ${name}?`}
          verb="Change setting"
          disabled={change.isBusy || typeof next === "string" || next === value}
          onConfirm={save}
        >
          This changes <code>{name}</code> from {withUnits(name, value)} to{" "}
          <strong>{withUnits(name, next)}</strong> for the whole cluster.{" "}
          <Meaning text={setting.meaning ?? ""} />
          {name.endsWith("replicas") && typeof next === "number" && <Warnings name={name} value={next} />}
        </ConfirmButton>
        <button type="button" onClick={onEnd}>
          Cancel
        </button>
        <span class="note">
          {typeof next === "string" ? next : valid !== undefined && `Valid: ${withUnits(name, valid)}.`}
        </span>
      </div>
      {change.error !== undefined && <Notice tone="critical">{errorText(change.error)}.</Notice>}
    </div>
  );
}
