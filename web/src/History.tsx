// Every change of policies and modes, and the way back to before it.

import { useState } from 'preact/hooks';
import { get, type ApplyRequest, type Generation } from './api';
import { Change } from './Change';
import type { Live } from './live';
import { useAnswer } from './live';
import { Panel, Told } from './Panel';
import type { Actions } from './navigation';
import { clock, count, show } from './text';

export function HistoryPanel({ live, actions }: { live: Live; actions: Actions }) {
  const { value, error } = useAnswer(() => get<Generation[]>('history?limit=100'), [live.status.generation, live.status.pending?.generation]);
  const [back, setBack] = useState<{ of: number; does: string; request: ApplyRequest }>();
  const undo = (of: number) => setBack({ of, does: 'Undo', request: { do: 'undo', change: of } });
  const rollBack = (of: number) => setBack({ of, does: 'Roll back', request: { do: 'rollback', generation: of - 1 } });
  return (
    <Panel title="History" kind="policies and modes" onClose={actions.close}>
      <Told error={error} />
      {value && !value.length && <p>No changes yet.</p>}
      {value?.map((g) => (
        <article class="case" key={g.number}>
          <h3>{g.number}: {show(g.message || g.cause)}</h3>
          <p class="hint">{clock(g.time)}, {show(g.who)}{g.state && `, ${g.state}`}</p>
          <p>{what(g)}</p>
          <div class="buttons">
            <button onClick={() => undo(g.number)} title="Later changes stay">Undo…</button>
            <button onClick={() => rollBack(g.number)}>Roll back to before this…</button>
          </div>
          {back?.of === g.number && (
            <Change key={back.does} {...back} actions={actions} onDone={() => setBack(undefined)} />
          )}
        </article>
      ))}
    </Panel>
  );
}

const what = (g: Generation) =>
  [
    g.created && `${count(g.created, 'policy', 'policies')} created`,
    g.changed && `${count(g.changed, 'policy', 'policies')} changed`,
    g.removed && `${count(g.removed, 'policy', 'policies')} removed`,
    g.modes && `${count(g.modes, 'mode')} changed`,
  ]
    .filter(Boolean)
    .join(', ');
