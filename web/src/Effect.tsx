// The effect of a change on all permissions, whether or not a call has used them.

import type { Effect, Preview } from './api';
import { effectLines } from './effectLines';
import { count, show } from './text';

/** Totals is the whole preview in a few words. It stays in view with the button that applies the change. */
export function Totals({ p, onDetails }: { p: Preview; onDetails: () => void }) {
  const gained = p.effect?.changes.filter((c) => c.gains).length ?? 0;
  const lost = p.effect?.changes.filter((c) => c.loses).length ?? 0;
  const denied = p.denies?.filter((r) => !r.already).length ?? 0;
  return (
    <p class="totals" aria-live="polite">
      <strong class={p.breaks.length || p.incomplete ? 'breaks' : 'good'}>
        {p.breaks.length ? '×' : p.incomplete ? '?' : '✓'} {count(p.breaks.length, 'observed call')} would break
      </strong>
      {p.opens.length > 0 && <strong class="opens">+ {count(p.opens.length, 'observed call')} would open</strong>}
      {denied > 0 && <strong class="denies">! {count(denied, 'observed call')} would break in mode enforce</strong>}
      {p.risks && <span>{count(p.risks.length, 'risk')} in traffic that was never seen</span>}
      {p.effect && <span>{p.effect.truncated && 'At least '}{count(gained, 'permission')} gained, {lost} lost</span>}
      <button class="link" onClick={onDetails}>Details</button>
    </p>
  );
}

/** Permissions lists the gains or the losses. */
export function Permissions({ effect, kind }: { effect: Effect; kind: 'gains' | 'loses' }) {
  const changes = effect.changes.filter((c) => c[kind]);
  if (!changes.length) return null;

  const lines = effectLines(changes, kind);
  return (
    <details class={'effect ' + kind} open={lines.length <= 6}>
      <summary>Permissions {kind === 'gains' ? 'gained' : 'lost'}: {changes.length}</summary>
      <ul>{lines.map((text) => <li key={text}>{show(text)}</li>)}</ul>
    </details>
  );
}
