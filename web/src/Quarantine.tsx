// Cutting off a service or the workloads of an alert, as `bulkhead quarantine` does: first who loses them, then the change.

import { useState } from 'preact/hooks';
import { get, send, type Quarantine, type QuarantineRequest, type QuarantineResult, type Quarantines } from './api';
import { useAnswer } from './live';
import type { Actions } from './navigation';
import { Act, Told } from './Panel';
import { clock, count, named, show } from './text';

interface ChangeProps {
  request: QuarantineRequest;
  actions: Actions;
  onDone?: () => void;
}

/** QuarantineChange is a button that previews a request, and then offers to apply it. */
export function QuarantineChange({ request, actions, onDone }: ChangeProps) {
  const [preview, setPreview] = useState<QuarantineResult>();
  const [result, setResult] = useState<QuarantineResult>();
  const [error, setError] = useState<string>();
  const word = request.lift ? 'Release' : 'Quarantine';

  const ask = (dryRun: boolean) =>
    send<QuarantineResult>('quarantines', { ...request, dryRun }).then(
      (r) => {
        setError(undefined);
        setPreview(dryRun ? r : undefined);
        setResult(dryRun ? undefined : r);
        if (dryRun) return;
        actions.refresh();
        onDone?.();
      },
      (e: Error) => setError(e.message),
    );

  const failed = result?.workloads.filter((w) => w.problem) ?? [];
  return (
    <div>
      {!preview && <Act onClick={() => ask(true)}>{word}…</Act>}
      {preview && (
        <>
          <p>{describe(preview)}</p>
          {preview.fronts?.map((f) => f.problem && (
            <p key={f.name}>
              Service {show(f.name)} can still send {f.quarantined} in {f.backends} calls to it, and those fail: {show(f.problem)}.
              {f.detach && <> To take it out: <code>{show(f.detach)}</code></>}
            </p>
          ))}
          <div class="buttons">
            <Act class="primary" onClick={() => ask(false)}>{word}</Act>
            <button onClick={() => setPreview(undefined)}>Cancel</button>
          </div>
        </>
      )}
      {result && request.alert && !failed.length && <p role="status">In quarantine: {names(result)}. Acknowledging the alert releases it.</p>}
      {failed.map((w) => <Told key={w.name} error={`${show(w.name)} is not ${result?.lifted ? 'released' : 'cut off completely'}: ${show(w.problem ?? '')}`} />)}
      {result?.warnings?.map((w) => <p class="hint" key={w}>{show(w)}</p>)}
      <Told error={error} />
    </div>
  );
}

const names = (r: QuarantineResult) => r.quarantines.map((q) => named(q.name)).join(', ');

function describe(r: QuarantineResult): string {
  if (r.lifted) return `The policies and the mode of ${names(r)} will apply again.`;
  const clients = r.clients?.length ? `These clients lose it: ${r.clients.map((c) => (c === 'world' ? 'outside' : named(c))).join(', ')}.` : 'No client was seen to call it.';
  return `${names(r)} will reach nothing. ${clients}` + (r.spared ? ` Still connected: ${count(r.spared, 'other replica')}.` : '');
}

const ending = (q: Quarantine) => (q.until ? ` until ${clock(q.until)}` : '') + (q.alert ? `, for alert ${show(q.alert)}` : '');

/** ServiceQuarantine lists the quarantines of a service and its workloads. They are read again when version changes. */
export function ServiceQuarantine({ name, version, actions }: { name: string; version: unknown; actions: Actions }) {
  const [changes, setChanges] = useState(0);
  const { value } = useAnswer(() => get<Quarantines>('quarantines'), [name, version, changes]);
  if (!value) return null; // an older daemon has no such route

  const isWhole = (q: Quarantine) => q.kind === 'service' && q.name === name;
  const own = value.quarantines.filter((q) => isWhole(q) || q.workloads?.some((w) => w.service === name));
  const onDone = () => setChanges(changes + 1);
  return (
    <section>
      <h2>Quarantine</h2>
      {own.map((q) => (
        <div key={[q.kind, q.name, q.source, q.alert].join()}>
          <p>{named(q.name)} is in quarantine{ending(q)}.</p>
          {q.workloads?.map((w) => w.problem && <Told key={w.name} error={`${show(w.name)} is not cut off completely: ${show(w.problem)}`} />)}
        </div>
      ))}
      {own.length > 0 && <QuarantineChange key="lift" request={{ services: [name], lift: true }} actions={actions} onDone={onDone} />}
      {!own.some(isWhole) && <QuarantineChange key="set" request={{ services: [name] }} actions={actions} onDone={onDone} />}
    </section>
  );
}
