// A change that was not made yet: what it would break and open, then the change itself, with a way back.

import { useEffect, useRef, useState } from 'preact/hooks';
import { send, type ApplyRequest, type ApplyResult, type Preview, type PreviewRow, type Refused } from './api';
import type { Code } from './code';
import { download } from './download';
import { Permissions, Totals } from './Effect';
import { edgeID } from './model';
import { Act, Told } from './Panel';
import type { Actions } from './navigation';
import { count, named, namedAs, port, show, words } from './text';

interface Props {
  request: ApplyRequest;
  does: string; // the button's words
  confirms?: boolean; // it undoes itself unless somebody confirms it
  urgent?: boolean; // it can be applied without its preview
  actions: Actions;
  onDone?: () => void;
  code?: { current?: Code }; // the editor of its text, which is told where an error is
}

const spans = ['30s', '60s', '5m', '1h'];

export function Change({ request, does, confirms = true, urgent = false, actions, onDone, code }: Props) {
  const [preview, setPreview] = useState<Preview>();
  const [error, setError] = useState<string>();
  const [within, setWithin] = useState(confirms ? '60s' : '');
  const [busy, setBusy] = useState(false);
  const [refused, setRefused] = useState<string>(); // the change itself; it is previewed again then
  const [patch, setPatch] = useState<string>();
  const asked = JSON.stringify(request);

  useEffect(() => {
    let ended = false;
    const timer = setTimeout(async () => {
      try {
        const p = await send<Preview>('preview', request);
        if (ended) return;
        setPreview(p);
        setError(undefined);
        actions.overlay(p);
      } catch (e) {
        if (ended) return;
        setPreview(undefined);
        setError((e as Error).message);
        actions.overlay(undefined);
      }
    }, 250);
    return () => {
      ended = true;
      clearTimeout(timer);
    };
  }, [asked, refused]);
  useEffect(() => {
    setRefused(undefined);
    setPatch(undefined);
  }, [asked]);
  useEffect(() => () => actions.overlay(undefined), []);
  useEffect(() => code?.current?.tell(error), [error]);

  const apply = async () => {
    setBusy(true);
    setRefused(undefined);
    try {
      const result = await send<ApplyResult>('policies', { ...request, token: urgent ? undefined : preview!.token, confirmWithin: within || undefined });
      actions.overlay(undefined);
      actions.refresh();
      const missed = (result.nodes ?? []).filter((n) => !n.inForce).map((n) => show(`${n.node}: ${n.error}`));
      if (missed.length) setRefused(`The change did not reach ${count(missed.length, words.node)}:\n${missed.join('\n')}`);
      else onDone?.();
    } catch (e) {
      setRefused((e as Refused).message);
      setPatch((e as Refused).patch);
    }
    setBusy(false);
  };

  const details = useRef<HTMLDivElement>(null);
  const showDetails = () => {
    for (const list of details.current!.querySelectorAll('details')) list.open = true;
    details.current!.scrollIntoView();
  };

  const line = error?.match(/:(\d+)(:\d+)?: /)?.[1];
  return (
    <div class="change">
      {preview && <div class="summary" ref={details}><Summary p={preview} actions={actions} /></div>}
      {patch && <pre tabIndex={0}>{patch}</pre>}
      <div class="buttons commit">
        {preview && <Totals p={preview} onDetails={showDetails} />}
        <Told error={error} />
        {code && line && <button onClick={() => code.current?.goTo(Number(line))}>Go to line {line}</button>}
        {refused !== error && <Told error={refused} />}
        {patch && <button onClick={() => download({ name: 'patch.yaml', data: patch })}>Download the patch</button>}
        <Act class={preview?.breaks.length || preview?.incomplete || (preview && unintended(preview).length) ? 'primary bad' : 'primary'} disabled={(!preview && !urgent) || busy} onClick={apply}>
          {does}
          {preview && preview.breaks.length > 0 && `, and break ${count(preview.breaks.length, 'call')}`}
          {preview?.incomplete && ', despite the incomplete preview'}
        </Act>
        <label>
          undo unless confirmed in{' '}
          <select value={within} onChange={(e) => setWithin(e.currentTarget.value)}>
            {spans.map((s) => <option key={s}>{s}</option>)}
            <option value="">(never)</option>
          </select>
        </label>
      </div>
    </div>
  );
}

/** unintended lists what the change would do although it does not say so, except for what has a list of its own. */
const unintended = (p: Preview) =>
  (p.consequences ?? []).filter((c) => c.unintended && c.kind !== 'breaks' && c.kind !== 'incomplete').map((c) => c.text ?? c.kind);

function Summary({ p, actions }: { p: Preview; actions: Actions }) {
  const changed = [
    ...p.created.map((n) => `creates ${n}`),
    ...p.changed.map((n) => `changes ${n}`),
    ...p.removed.map((n) => `removes ${n}`),
    ...(p.modes ?? []).map((m) => `sets ${m}`),
  ];
  const also = unintended(p);
  return (
    <>
      {also.length > 0 && (
        <details open>
          <summary class="breaks">Would also: {also.length}</summary>
          <ul class="plain">{also.map((text) => <li key={text}>{show(text)}</li>)}</ul>
        </details>
      )}
      {p.incomplete?.map((gap) => <p key={gap} class="breaks">Incomplete: {show(gap)}</p>)}
      {p.risks && (
        <details open={p.risks.length <= 3}>
          <summary>{count(p.risks.length, 'risk')} in traffic that was never seen</summary>
          <ul class="plain">{p.risks.map((r) => <li key={r}>{show(r)}</li>)}</ul>
        </details>
      )}
      <Rows title="Would break" class="breaks" rows={p.breaks} actions={actions} />
      <Rows title="Newly open" class="opens" rows={p.opens} actions={actions} />
      <Rows title="Denied by policy, passes until enforce" class="denies" rows={(p.denies ?? []).filter((r) => !r.already)} actions={actions} />
      {p.effect && <Permissions effect={p.effect} kind="gains" />}
      {p.effect && <Permissions effect={p.effect} kind="loses" />}
      {p.effect?.truncated && <p>There are more changes than one preview can list; preview the change in parts.</p>}
      {changed.length > 0 && (
        <details>
          <summary>{count(changed.length, 'change')}</summary>
          <ul class="plain">{changed.map((c) => <li key={c}>{show(c)}</li>)}</ul>
        </details>
      )}
      {(p.warnings ?? []).length > 0 && (
        <details open={p.warnings!.length <= 3}>
          <summary>{count(p.warnings!.length, 'warning')}</summary>
          <ul class="plain">{p.warnings!.map((w) => <li key={w}>{show(w)}</li>)}</ul>
        </details>
      )}
    </>
  );
}

function Rows({ title, class: kind, rows, actions }: { title: string; class: string; rows: PreviewRow[]; actions: Actions }) {
  if (!rows.length) return null;
  return (
    <details open={rows.length <= 6}>
      <summary class={kind}>{title}: {rows.length}</summary>
      <ul class="rows">
        {rows.map((r) => (
          <li key={edgeID(r)}>
            <button onClick={() => actions.select(r.client, r.server)}>
              <span>{named(r.client)} → {namedAs(r.names?.[0], r.server)} {port(r)}</span>
              <span class="hint">{count(r.count, 'connection')}; {show(r.reason)}</span>
            </button>
          </li>
        ))}
      </ul>
    </details>
  );
}
