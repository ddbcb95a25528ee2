// The line above the map: where one is, what waits, and the way to a service by its name.

import { useEffect, useRef, useState } from 'preact/hooks';
import { incidents, waits } from './Alerts';
import type { Live } from './live';
import type { Actions, Place } from './navigation';
import { count, named, show, words } from './text';

interface Props {
  live: Live;
  place: Place;
  focus?: string;
  onFocus: (service: string | undefined) => void;
  actions: Actions;
}

export function Header({ live, place, focus, onFocus, actions }: Props) {
  const held = live.graph.edges.filter((e) => e.verdict === 'held').length;
  const alerts = incidents(live.alerts.filter(waits)).length;
  const tab = (at: 'modes' | 'change' | 'review' | 'alerts' | 'history', text: string, n = 0) => (
    <button aria-pressed={place.at === at} onClick={() => (place.at === at ? actions.close() : actions.go({ at }))}>
      {text} {n > 0 && <span class="badge bad">{n}</span>}
    </button>
  );
  return (
    <header class="top">
      <img src="./icon.svg" alt="" width="26" height="26" />
      <strong>Bulkhead</strong>
      <span class="hint where">
        {live.status.cluster ? count(live.status.cluster.alive, words.node) : show(live.status.node)} · {count(live.graph.nodes.filter((n) => n.kind === 'service').length, 'service')}, {count(live.graph.edges.length, 'call')},{' '}
        {count(live.status.policies, 'policy', 'policies')}
        {live.status.role === 'viewer' && ' · read-only'}
      </span>
      <Search live={live} actions={actions} />
      {focus && (
        <button class="focus" onClick={() => onFocus(undefined)} title={`Only ${named(focus)} and its neighbours are drawn (Esc)`}>
          Show all services
        </button>
      )}
      <nav aria-label="Panels">
        {tab('modes', 'Modes')}
        {tab('change', 'Policy')}
        {tab('review', 'Review', held)}
        {tab('alerts', 'Alerts', alerts)}
        {tab('history', 'History')}
        <Theme />
      </nav>
    </header>
  );
}

function Search({ live, actions }: { live: Live; actions: Actions }) {
  const [typed, setTyped] = useState('');
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const key = (e: KeyboardEvent) => {
      if (e.key !== '/' || (e.target as Element).closest('input, select, .code')) return;
      e.preventDefault();
      field.current!.focus();
    };
    addEventListener('keydown', key);
    return () => removeEventListener('keydown', key);
  }, []);
  const found = typed ? live.graph.nodes.filter((n) => [n.name, named(n.name)].some((name) => name.toLowerCase().includes(typed.toLowerCase()))).slice(0, 8) : [];
  const pick = (name: string) => (setTyped(''), actions.go({ at: 'service', name }));
  return (
    <form class="search" role="search" onSubmit={(e) => (e.preventDefault(), found[0] && pick(found[0].name))}>
      <input
        ref={field}
        type="search"
        placeholder="Find a service  /"
        aria-label="Find a service"
        value={typed}
        onInput={(e) => setTyped(e.currentTarget.value)}
      />
      {found.length > 0 && (
        <ul>
          {found.map((n) => (
            <li key={n.name}><button type="button" onClick={() => pick(n.name)}>{named(n.name)}</button></li>
          ))}
        </ul>
      )}
    </form>
  );
}

/** Theme goes from the system's to the other one and back. */
function Theme() {
  const root = document.documentElement;
  const [theme, setTheme] = useState(localStorage.getItem('theme') ?? '');
  useEffect(() => {
    root.dataset.theme = theme;
    localStorage.setItem('theme', theme);
  }, [theme]);
  const other = () => ((theme || (matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light')) === 'dark' ? 'light' : 'dark');
  return <button onClick={() => setTheme(other())} aria-label="Switch between light and dark theme" title="Switch between light and dark theme">◐</button>;
}
