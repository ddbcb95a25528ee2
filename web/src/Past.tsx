// That the map is not of now, and what is not known any more of its time.

import type { Live } from './live';
import { clock, show } from './text';

export function PastBar({ at, past, error, onNow }: { at: number; past?: Live; error?: string; onNow: () => void }) {
  const { generation, notes = [] } = past?.graph ?? {};
  return (
    <div class="bar past" role="status">
      <span>
        The map of <strong>{clock(at)}</strong>
        {past && `, evaluated with the policies and modes of that time${generation ? `, generation ${generation}` : ': none yet'}`}.
        {error && ` ${error}`}
        {notes.length > 0 && ' Some of them are no longer available:'}
        {notes.length > 0 && <ul>{notes.map((n) => <li key={n}>{show(n)}</li>)}</ul>}
      </span>
      <button onClick={onNow}>Back to now</button>
    </div>
  );
}
