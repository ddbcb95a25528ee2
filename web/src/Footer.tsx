// The line below the map: what its signs mean, and the time that it shows.

import { useRef } from 'preact/hooks';
import type { Edge } from './api';
import { marks, type Mark } from './Map';
import { ago, clock, words } from './text';

interface Props {
  here: ReadonlySet<Mark>; // the marks of the map
  off: ReadonlySet<Mark>;
  onSwitch: (m: Mark) => void;
  edges: Edge[];
  reported?: number; // the time of the oldest report of another node
  onRenew: () => void;
  until?: number;
  onUntil: (t: number | undefined) => void;
}

export function Footer({ here, off, onSwitch, edges, reported, onRenew, until, onUntil }: Props) {
  const first = useRef(0);
  first.current = edges.reduce((t, e) => Math.min(t, Date.parse(e.first)), Date.now());
  const span = Date.now() - first.current;
  return (
    <footer>
      <ul class="legend" aria-label="Legend">
        {(Object.keys(marks) as (keyof typeof marks)[]).filter((m) => here.has(m) || off.has(m)).map((m) => (
          <li key={m}>
            <button role="switch" aria-checked={!off.has(m)} title="Show or hide these lines" onClick={() => onSwitch(m)}>
              <svg width="34" height="16" aria-hidden="true" class={'wire ' + (m || 'unknown')}>
                <path class="line" d="M1 8H26" stroke-width="2" />
                <path class="tip" d="M33 8l-9 -4.5v9z" />
              </svg>
              {marks[m].sign && <b class={'state ' + m}>{marks[m].sign}</b>} {marks[m].word}
            </button>
          </li>
        ))}
      </ul>
      {reported !== undefined && (
        <button class="link hint" title={`Ask all ${words.node}s now. Their connection counts can be 10 minutes old.`} onClick={onRenew}>
          Other {words.node}s checked {Date.now() - reported < 120_000 ? 'recently' : ago(new Date(reported).toISOString())}
        </button>
      )}
      <label class="time">
        {until === undefined ? 'now' : clock(until)}
        <input
          type="range"
          min={0}
          max={1000}
          value={until === undefined ? 1000 : Math.round(((until - first.current) / span) * 1000)}
          aria-label="Show the map at an earlier time"
          aria-valuetext={until === undefined ? 'now' : clock(until)}
          onInput={(e) => {
            const v = Number(e.currentTarget.value);
            onUntil(v >= 1000 ? undefined : first.current + (v / 1000) * span);
          }}
        />
      </label>
      <a class="hint" href="licences.md" target="_blank">Licenses</a>
    </footer>
  );
}
