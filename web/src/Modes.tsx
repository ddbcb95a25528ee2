// All services at a glance: in which mode each is, and whether it is ready for the next; and a mode for all.

import { useState } from 'preact/hooks';
import { get, type Learning, type Mode } from './api';
import { Change } from './Change';
import type { Live } from './live';
import { useAnswer } from './live';
import { Panel, Told } from './Panel';
import type { Actions } from './navigation';
import { show } from './text';

export function ModesPanel({ live, actions }: { live: Live; actions: Actions }) {
  const [next, setNext] = useState<Mode>();
  const { value, error } = useAnswer(() => get<Learning>('learning'), [Math.floor(live.at / 5000), live.status.generation]);
  const ready = new Map(value?.services.map((s) => [s.service, s]));
  const services = live.graph.nodes.filter((n) => n.kind === 'service');
  return (
    <Panel title="Modes" kind="all services" onClose={actions.close}>
      <ModeButtons mode={next} onPick={setNext} />
      <p class="hint">for all current and future services. Learn mode allows all traffic immediately.</p>
      {next && (
        <Change key={next} request={{ mode: next, services: ['*'] }} does={`Set all to ${next}`} confirms={next === 'enforce'} actions={actions} onDone={() => setNext(undefined)} />
      )}
      <Told error={error} />
      <ul class="rows">
        {services.map((n) => {
          const l = ready.get(n.name);
          return (
            <li key={n.name}>
              <button onClick={() => actions.go({ at: 'service', name: n.name })}>
                <span>{show(n.name)} <span class={'mode ' + n.mode}>{n.mode}</span></span>
                {l && <span class="hint">{l.ready ? '✓ ready' : `… ${l.missing?.map(show).join('; ')}`}</span>}
              </button>
            </li>
          );
        })}
      </ul>
    </Panel>
  );
}

export const modes: { mode: Mode; does: string }[] = [
  { mode: 'learn', does: 'all traffic passes and is recorded' },
  { mode: 'alert', does: 'all traffic passes; policy violations raise alerts' },
  { mode: 'enforce', does: 'traffic that policy denies is blocked' },
];

export const ModeButtons = ({ mode, onPick }: { mode?: Mode; onPick: (m: Mode) => void }) => (
  <div class="modes" role="group" aria-label="Mode">
    {modes.map((m) => (
      <button key={m.mode} aria-pressed={mode === m.mode} title={m.does} onClick={() => onPick(m.mode)}>{m.mode}</button>
    ))}
  </div>
);
