// Policies as text: generated, opened, dropped in or written, previewed on the map while one types.

import { useEffect, useRef, useState } from 'preact/hooks';
import { get, type File, type Mode, type Policy } from './api';
import { Change } from './Change';
import type { Code } from './code';
import { download } from './download';
import { useAnswer } from './live';
import { Panel, Told } from './Panel';
import { generated, Reasons } from './Proposal';
import type { Actions } from './navigation';

interface Props {
  file: File;
  generation?: number; // of the policies that are active
  onEdit: (f: File) => void;
  actions: Actions;
}

export function EditorPanel({ file, generation, onEdit, actions }: Props) {
  const [mode, setMode] = useState<Mode | ''>('');
  const [error, setError] = useState<string>();
  const chosen = useRef<HTMLInputElement>(null);
  const code = useRef<Code>(undefined);
  const generate = () =>
    generated('generated.yaml', {}).then(
      (f) => (onEdit(f), setError(undefined)),
      (e: Error) => setError(e.message),
    );
  return (
    <Panel title="Policy" kind="preview on the map, then apply" onClose={actions.close}>
      <div class="buttons">
        <button onClick={generate}>Generate from observed traffic</button>
        <button onClick={() => chosen.current!.click()}>Open a file…</button>
        <button disabled={!file.data.trim()} onClick={() => download(file)}>Download YAML</button>
        <input
          ref={chosen}
          type="file"
          accept=".yaml,.yml"
          multiple
          hidden
          aria-label="Policy files"
          onChange={async (e) => onEdit(await read(e.currentTarget.files!))}
        />
      </div>
      <Told error={error} />
      <p>{file.name || 'YAML'} <span class="hint">(or drop a file on the page)</span></p>
      {file.of && <Overtaken file={file} of={file.of} generation={generation} onEdit={onEdit} />}
      {file.generated && <Reasons file={file} onEdit={onEdit} />}
      <CodeField code={code} file={file} onEdit={onEdit} />
      {file.data.trim() && (
        <>
          <label class="mode">
            Set the selected services to mode{' '}
            <select value={mode} onChange={(e) => setMode(e.currentTarget.value as Mode | '')}>
              <option value="">(unchanged)</option>
              <option>learn</option>
              <option>alert</option>
              <option>enforce</option>
            </select>
          </label>
          <Change request={{ files: [{ name: file.name, data: file.data }], mode: mode || undefined }} does="Apply" actions={actions} onDone={actions.close} code={code} />
        </>
      )}
    </Panel>
  );
}

/** Overtaken tells that somebody else changed the policy that is edited: what is applied takes the place of it. */
function Overtaken({ file, of, generation, onEdit }: { file: File; of: Policy; generation?: number; onEdit: (f: File) => void }) {
  const { value } = useAnswer(() => get<Policy[]>('policies'), [generation]);
  const is = value?.find((p) => p.kind === of.kind && p.namespace === of.namespace && p.name === of.name && (p.mode === 'shadow') === (of.mode === 'shadow'));
  if (!value || is?.yaml === of.yaml || is?.yaml.trim() === file.data.trim()) return null;
  return (
    <>
      <Told error={`${of.kind} ${of.name} was ${is ? 'changed' : 'removed'} since you opened it. Applying overwrites that change.`} />
      {is && <button onClick={() => onEdit({ name: file.name, data: is.yaml, of: is })}>Load the current version</button>}
    </>
  );
}

interface CodeProps {
  code: { current?: Code };
  file: File;
  onEdit: (f: File) => void;
}

/** CodeField is the editor, loaded when it is first wanted. */
function CodeField({ code, file, onEdit }: CodeProps) {
  const host = useRef<HTMLDivElement>(null);
  const latest = useRef(file);
  latest.current = file;
  const typed = useRef(new WeakSet<File>()); // the editor's own: it is further than these by the time they come back
  const [error, setError] = useState<string>();
  useEffect(() => {
    let ended = false;
    const edited = (data: string) => {
      const f = { ...latest.current, name: latest.current.name || 'policy.yaml', data };
      typed.current.add(f);
      onEdit(f);
    };
    import('./code').then(
      ({ edit }) => {
        if (!ended) code.current = edit(host.current!, latest.current.data, 'Policies as YAML', edited);
      },
      (e: Error) => ended || setError(`The editor did not load: ${e.message}; close this panel and open it again`),
    );
    return () => {
      ended = true;
      code.current?.end();
      code.current = undefined;
    };
  }, []);
  useEffect(() => {
    if (!typed.current.has(file)) code.current?.set(file.data);
  }, [file]);
  return (
    <>
      <Told error={error} />
      <div class="code" ref={host} />
    </>
  );
}

/** read makes one text of files, in the order of their names. */
export async function read(files: FileList): Promise<File> {
  const all = [...files].sort((a, b) => (a.name < b.name ? -1 : 1));
  const texts = await Promise.all(all.map((f) => f.text()));
  return { name: all.map((f) => f.name).join(', '), data: texts.join('\n---\n') };
}
