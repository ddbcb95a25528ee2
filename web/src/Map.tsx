// The map itself: cards are buttons, lines are drawn behind them. It scrolls as any page does.

import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { badges } from './cardSize';
import { clusterNodes, outside, type Card, type Group, type Line, type Picture, type State } from './model';
import { zoomToFit, type Size } from './pack';
import { leastZoom, loopRoom, maxZoom, Places, type Place, type Scene } from './places';
import { steps } from './step';
import { count, port, short, show } from './text';
import { wirePath, type Path } from './wire';

export type Mark = State | 'now' | 'breaks' | 'opens';

/** marks tell states apart without colour: a sign on the line and a word in the legend. */
export const marks: Record<Mark, { sign: string; word: string }> = {
  '': { sign: '', word: 'not evaluated: no workload' },
  allow: { sign: '', word: 'allowed by policy' },
  open: { sign: '', word: 'seen, no policy' },
  held: { sign: '?', word: 'held for review' },
  alert: { sign: '!', word: 'would be denied' },
  closed: { sign: '', word: 'not allowed; nothing was blocked' },
  deny: { sign: '×', word: 'denied' },
  now: { sign: '×', word: 'denied just now' },
  breaks: { sign: '×', word: 'would break' },
  opens: { sign: '+', word: 'newly open' },
};

const crowded = 80; // lines from which on they are faint until a card is selected
const crowdedRoutes = 20;

export interface Selection {
  card?: string;
  line?: string;
}

interface Props {
  picture: Picture;
  room: Size;
  focus?: string; // the service that is drawn with its neighbours alone
  selection: Selection;
  markOf: (l: Line) => Mark;
  alertsOf: (card: Card) => number;
  breaksIn: (card: Card) => number;
  faded: (l: Line) => boolean;
  onCard: (c: Card) => void;
  onLine: (l: Line) => void;
  onFold: (g: string, open: boolean) => void;
  onNamespace: (name: string) => void;
  onClear: () => void;
  children?: ComponentChildren;
}

export function ServiceMap(p: Props) {
  const whole = useRef(new Places());
  const part = useMemo(() => new Places(), [p.focus]);
  const places = p.focus === undefined ? whole.current : part;
  const [tidied, setTidied] = useState(0);
  const frame = useRef<HTMLDivElement>(null);
  const visible = useSize(frame) ?? p.room;
  const width = Math.min(p.room.w, visible.w - loopRoom);
  const scene = useMemo(() => places.place(p.picture, p.room, width), [p.picture, p.room, width, tidied]);
  const zoom = useZoom(frame, scene, visible, leastZoom(0.97 * zoomToFit(p.room, visible)));
  const near = useMemo(() => neighbours(p.picture.lines, p.selection), [p.picture, p.selection.card, p.selection.line]);
  const [pointed, setPointed] = useState<string>(); // the card under the pointer, or with the keyboard's focus
  const point = (e: Event) => setPointed((e.target as Element).closest<HTMLElement>('.card')?.dataset.card);
  const emphasis = (l: Line) => {
    if (p.selection.line === l.id) return ' selected';
    if (l.from === pointed || l.to === pointed) return ' traced';
    return (near && !near.has(l.id)) || p.faded(l) ? ' faded' : '';
  };
  const paths = useMemo(() => {
    // In a crowded map, only some of the lines that stand out are routed around cards.
    const { lines } = p.picture;
    const avoiding = new Set(lines.length <= crowded ? lines : lines.filter((l) => marks[p.markOf(l)].sign).slice(0, crowdedRoutes));
    return lines.map((l) => wirePath(scene, l.from, l.to, avoiding.has(l)));
  }, [scene]);
  const drag = useDrag(frame, p.onClear);
  useEffect(() => {
    frame.current!.querySelector('.card.selected, .wire.selected .line')?.scrollIntoView({ block: 'nearest', inline: 'nearest' });
  }, [p.selection.card, p.selection.line]);

  // Expanding a group rearranges the map, which may then be larger than the window.
  const expanded = useRef<string | undefined>(undefined);
  const pick = (c: Card) => {
    if (c.kind === 'namespace') expanded.current = c.id;
    p.onCard(c);
  };
  useEffect(() => {
    const group = [...frame.current!.querySelectorAll('section')].find((g) => g.dataset.group === expanded.current);
    if (!group) return;
    group.scrollIntoView({ block: 'nearest', inline: 'nearest' });
    expanded.current = undefined;
  }, [scene]);

  const cards = new Map(p.picture.groups.flatMap((g) => g.cards.map((c) => [c.id, c])));
  const name = (id: string) => cards.get(id)?.label ?? id;
  return (
    <div
      class="map" ref={frame} {...drag} tabIndex={0} role="region" aria-label="Service map"
      onPointerOver={point} onFocusIn={point} onFocusOut={() => setPointed(undefined)}
    >
      <div class={p.picture.lines.length > crowded ? 'canvas crowded' : 'canvas'} style={{ width: scene.w + 'px', height: scene.h + 'px', zoom: zoom.value }}>
        {p.picture.groups.filter((g) => !g.folded).map((g) => (
          <GroupBox key={g.id} group={g} place={scene.groups.get(g.id)!} onFold={p.onFold} onNamespace={p.onNamespace} />
        ))}
        <svg width={scene.w} height={scene.h} aria-hidden="true">
          {p.picture.lines.map((l, i) => (
            <Wire
              key={l.id}
              line={l}
              mark={p.markOf(l)}
              path={paths[i]}
              title={`${name(l.from)} → ${name(l.to)}`}
              class={emphasis(l)}
              onPick={p.onLine}
            />
          ))}
        </svg>
        {[...cards.values()].map((c) => (
          <CardButton
            key={c.id}
            card={c}
            place={scene.cards.get(c.id)!}
            alerts={p.alertsOf(c)}
            breaks={p.breaksIn(c)}
            selected={p.selection.card === c.id}
            faded={near !== undefined && !near.has(c.id)}
            onPick={pick}
          />
        ))}
      </div>
      <div class="zoom" role="group" aria-label="Zoom">
        <button onClick={() => zoom.by(1 / 1.2)} aria-label="Zoom out">−</button>
        <button onClick={zoom.fit} title="Fit to window">Fit</button>
        <button onClick={() => zoom.by(1.2)} aria-label="Zoom in">+</button>
        <button onClick={() => (places.tidy(), setTidied(tidied + 1), zoom.reset())} title="Reset the layout">Tidy</button>
      </div>
      {p.children}
    </div>
  );
}

function GroupBox({ group: g, place, onFold, onNamespace }: { group: Group; place: Place } & Pick<Props, 'onFold' | 'onNamespace'>) {
  return (
    <section class={'group' + (g.id.startsWith(' ') ? ' apart' : '')} style={box(place)} aria-label={g.title} data-group={g.id}>
      {g.folds ? (
        <button class="fold" aria-expanded="true" onClick={() => onFold(g.id, false)} title="Fold">
          <span aria-hidden="true">▾</span> {g.title}
        </button>
      ) : (
        <h2>{g.title}</h2>
      )}
      {!g.id.startsWith(' ') && <button class="settings" onClick={() => onNamespace(g.id)} aria-label={`Mode of namespace ${g.title}`}>Mode…</button>}
    </section>
  );
}

interface CardProps {
  card: Card;
  place: Place;
  alerts: number;
  breaks: number; // edges inside the card that a preview would break
  selected: boolean;
  faded: boolean;
  onPick: (c: Card) => void;
}

function CardButton({ card: c, place, alerts, breaks, selected, faded, onPick }: CardProps) {
  const step = c.step && (
    <span class={'step ' + c.step} data-mode={c.mode} title={steps[c.step].hint}>
      <span class="dots" aria-hidden="true">{steps[c.step].sign}</span> {steps[c.step].word}
    </span>
  );
  const { shown, more } = c.kind === 'namespace' ? { shown: [], more: [] } : badges(c);
  const uses = (names: string[]) => `Also connects with ${names.map(show).join(', ')}`;
  return (
    <button
      class={`card ${c.kind}${c.step === 'open' ? ' unrestricted' : ''}${selected ? ' selected' : ''}${faded ? ' faded' : ''}${alerts || breaks ? ' alerting' : ''}`}
      style={box(place)}
      aria-pressed={selected}
      data-card={c.id}
      title={c.label}
      onClick={() => onPick(c)}
    >
      {c.kind === 'namespace' && <span class="unfold" aria-hidden="true">▸</span>}
      <span class="title">
        <span class="name">{c.label}</span>
        {c.kind === 'service' && c.workloads !== 1 && <span class="replicas">{c.workloads ? count(c.workloads, 'replica') : 'not running'}</span>}
      </span>
      {breaks > 0 && <span class="badge bad inner">× {breaks} would break</span>}
      {alerts > 0 && <span class="badge bad" title={count(alerts, 'alert')} aria-label={count(alerts, 'alert')}>▲ {alerts}</span>}
      <span class="facts">
        {step}
        {c.kind === 'namespace' && <span>{count(c.services, c.id === outside || c.id === clusterNodes ? 'host' : 'service')}</span>}
        {c.kind === 'host' && !c.id.startsWith('node:') && <span>host network</span>}
        {c.kind === 'host' && c.hosts.length > 0 && (
          <span class="hosted" title={`On the host network: ${c.hosts.map(show).join(', ')}`}>{c.hosts.map(short).join(', ')}</span>
        )}
        {shown.map((s) => <span class="badge" key={s} title={uses([s])}>{short(s)}</span>)}
        {more.length > 0 && <span class="badge" title={uses(more)}>+{more.length}</span>}
      </span>
    </button>
  );
}

const box = (p: Place) => ({ left: p.x + 'px', top: p.y + 'px', width: p.w + 'px', height: p.h + 'px' });

interface WireProps {
  line: Line;
  mark: Mark;
  path: Path;
  title: string;
  class: string;
  onPick: (l: Line) => void;
}

function Wire({ line: l, mark, path, title, class: more, onPick }: WireProps) {
  const width = Math.min(6, 1.4 + Math.log10(1 + l.rate));
  const sign = marks[mark].sign;
  return (
    <g class={`wire ${mark || 'unknown'}${path.detour && !sign ? ' detour' : ''}${more}`} data-line={l.id.replace('\0', ' → ')} onClick={() => onPick(l)}>
      <title>{`${title}: ${l.edges.map(port).join(', ')}, ${marks[mark].word}`}</title>
      <path class="reach" d={path.d} />
      <path class="line" d={path.d} stroke-width={width} />
      <path class="tip" d={path.tip} />
      {sign && (
        <g class="sign" transform={`translate(${path.middle.x} ${path.middle.y})`}>
          <circle r="8" />
          <text text-anchor="middle" dy="0.36em">{sign}</text>
        </g>
      )}
    </g>
  );
}

/** neighbours are the lines and cards that stay bright beside what is selected. */
function neighbours(lines: Line[], s: Selection): Set<string> | undefined {
  if (s.card === undefined && s.line === undefined) return undefined;
  const out = new Set<string>(s.card === undefined ? [] : [s.card]);
  for (const l of lines) {
    if (l.id === s.line || l.from === s.card || l.to === s.card) out.add(l.id).add(l.from).add(l.to);
  }
  return out.size ? out : undefined;
}

/** useSize follows the size of an element's content. */
function useSize(element: { current: HTMLDivElement | null }): Size | undefined {
  const [size, setSize] = useState<Size>();
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([e]) => setSize({ w: e.contentRect.width, h: e.contentRect.height }));
    observer.observe(element.current!);
    return () => observer.disconnect();
  }, []);
  return size;
}

/** useZoom shows the whole map, but not below the least zoom, until the user zooms. */
function useZoom(frame: { current: HTMLDivElement | null }, scene: Scene, room: Size, least: number) {
  const [chosen, setChosen] = useState<number | 'whole'>();
  const whole = Math.min(maxZoom, zoomToFit(scene, { w: room.w - 1, h: room.h - 1 })); // rounding must not scroll
  const value = chosen === 'whole' ? whole : (chosen ?? Math.max(whole, least));
  const by = (f: number) => setChosen(Math.max(0.2, Math.min(3, value * f)));
  useEffect(() => {
    const wheel = (e: WheelEvent) => {
      if (!e.ctrlKey) return;
      e.preventDefault();
      by(Math.exp(-e.deltaY / 300));
    };
    const el = frame.current!;
    el.addEventListener('wheel', wheel, { passive: false });
    return () => el.removeEventListener('wheel', wheel);
  });
  return { value, by, fit: () => setChosen('whole'), reset: () => setChosen(undefined) };
}

/** useDrag moves the map with the pointer; a click beside everything selects nothing. */
function useDrag(frame: { current: HTMLDivElement | null }, onClear: () => void) {
  const from = useRef<{ x: number; y: number; moved: boolean } | undefined>(undefined);
  const beside = (e: Event) => !(e.target as Element).closest('button, .wire, .over');
  return {
    onPointerDown(e: PointerEvent) {
      if (e.button === 0 && e.pointerType === 'mouse' && beside(e)) from.current = { x: e.clientX, y: e.clientY, moved: false };
    },
    onPointerMove(e: PointerEvent) {
      const f = from.current;
      if (!f || !(e.buttons & 1)) return;
      frame.current!.scrollBy(f.x - e.clientX, f.y - e.clientY);
      from.current = { x: e.clientX, y: e.clientY, moved: f.moved || Math.hypot(f.x - e.clientX, f.y - e.clientY) > 2 };
    },
    onClick(e: MouseEvent) {
      if (!from.current?.moved && beside(e)) onClear();
      from.current = undefined;
    },
  };
}
