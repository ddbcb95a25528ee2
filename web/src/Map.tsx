// The map itself: cards are buttons, lines are drawn behind them. It scrolls as any page does.

import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { Edge } from './api';
import { readable, zoomToFit } from './arrange';
import { badges } from './cardSize';
import { serversByState } from './denials';
import type { Place, Point, Size } from './layout';
import { isNamespace, partOf, stateOf, type Card, type Group, type Line, type State } from './model';
import { withOverlay } from './overlay';
import type { Drawing } from './scene';
import { maxLineWidth, placeSigns, type Sign } from './signs';
import { State as StateLabel } from './State';
import { count, named, port, short, words } from './text';
import { wirePath } from './wire';

export type Mark = State | 'now' | 'breaks' | 'opens';

/** marks tell states apart without colour: a sign on the line and a word in the legend. */
export const marks: Record<Mark, { sign: string; word: string }> = {
  '': { sign: '', word: 'not evaluated: no workload' },
  allow: { sign: '', word: 'allowed by policy' },
  open: { sign: '', word: 'seen, no policy' },
  held: { sign: '?', word: 'held for review' },
  alert: { sign: '!', word: 'would be denied' },
  closed: { sign: '', word: 'seen earlier; now denied' },
  deny: { sign: '×', word: 'denied' },
  now: { sign: '×', word: 'denied just now' },
  breaks: { sign: '×', word: 'would break' },
  opens: { sign: '+', word: 'newly open' },
};

const crowded = 80; // lines from which on they are faint until a card is selected
const maxZoom = 1.35; // of a map that is much smaller than the window

export interface Selection {
  card?: string;
  line?: string;
}

interface Props {
  drawing: Drawing;
  room: Size;
  selection: Selection;
  overview: boolean; // all of the map is in view, however small its names become
  off: ReadonlySet<Mark>; // the entries of the legend that are switched off
  markOf: (l: Line) => Mark;
  alertsOf: (card: Card) => number;
  breaksIn: (card: Card) => number;
  faded: (l: Line) => boolean;
  onCard: (c: Card) => void;
  onLine: (l: Line) => void;
  onFold: (g: string, open: boolean) => void;
  onNamespace: (name: string) => void;
  onClear: () => void;
  children?: ComponentChildren; // shown beside the zoom buttons
}

export function ServiceMap(p: Props) {
  const { picture, scene: arranged } = p.drawing;
  const overlay = [...picture.cards, ...picture.lines].filter((x) => x.overlay).map((x) => x.id).sort().join('\n');
  const scene = useMemo(() => withOverlay(arranged, picture), [arranged, overlay]);
  const lines = picture.lines.flatMap((l) => switchedOn(l, p.markOf, p.off));
  const frame = useRef<HTMLDivElement>(null);
  const visible = useSize(frame) ?? p.room;
  const opened = picture.boxes.map((g) => g.id).sort().join();
  const zoom = useZoom(frame, scene, visible, p.overview ? 0 : leastZoom(0.97 * zoomToFit(p.room, visible)), opened);
  const all = useMemo(() => [...picture.lines, ...picture.hidden], [picture]);
  const near = useMemo(() => neighbours(all, p.selection), [all, p.selection.card, p.selection.line]);
  const [pointed, setPointed] = useState<string>(); // the card under the pointer, or with the keyboard's focus
  const point = (e: Event) => setPointed((e.target as Element).closest<HTMLElement>('.card')?.dataset.card);
  const peers = useMemo(() => neighbours(all, { card: pointed }), [all, pointed]);
  const emphasis = (l: Line) => {
    if (p.selection.line === l.id) return ' selected';
    if (l.from === pointed || l.to === pointed) return ' traced';
    return (near && !near.has(l.id)) || p.faded(l) ? ' faded' : '';
  };
  const signed = lines.filter((l) => marks[p.markOf(l)].sign).map((l) => l.id);
  const signs = useMemo(() => placeSigns(scene, signed), [scene, signed.join('\n')]);
  const drag = useDrag(frame, p.onClear);
  useEffect(() => {
    frame.current!.querySelector('.card.selected, .wire.selected .line')?.scrollIntoView({ block: 'nearest', inline: 'nearest' });
  }, [p.selection.card, p.selection.line, opened]);

  // Opening a group rearranges the map, which may then be larger than the window.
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

  const cards = new Map(picture.cards.map((c) => [c.id, c]));
  const name = (id: string) => cards.get(id)?.label ?? id;
  return (
    <div
      class="map" ref={frame} {...drag} tabIndex={0} role="region" aria-label="Service map" aria-busy={p.drawing.busy}
      onPointerOver={point} onFocusIn={point} onFocusOut={() => setPointed(undefined)}
    >
      <div class={lines.length > crowded ? 'canvas crowded' : 'canvas'} style={{ width: scene.w + 'px', height: scene.h + 'px', zoom: zoom.value }}>
        {picture.boxes.map((g) => (
          <GroupBox key={g.id} group={g} place={scene.boxes.get(g.id)!} onFold={p.onFold} onNamespace={p.onNamespace} />
        ))}
        <svg width={scene.w} height={scene.h} aria-hidden="true">
          {lines.map((l) => (
            <Wire
              key={l.id}
              line={l}
              mark={p.markOf(l)}
              route={scene.routes.get(l.id)!}
              sign={signs.get(l.id)}
              title={`${name(l.from)} → ${name(l.to)}`}
              class={emphasis(l)}
              onPick={p.onLine}
            />
          ))}
        </svg>
        {picture.cards.map((c) => (
          <CardButton
            key={c.id}
            card={c}
            place={scene.cards.get(c.id)!}
            alerts={p.alertsOf(c)}
            breaks={p.breaksIn(c)}
            denials={c.denials.filter((e) => !p.off.has(stateOf(e)))}
            selected={p.selection.card === c.id}
            faded={near !== undefined && !near.has(c.id)}
            peer={c.id !== pointed && (peers?.has(c.id) ?? false)}
            flat={scene.compact && c.kind === 'namespace'}
            onPick={pick}
          />
        ))}
      </div>
      <div class="zoom" role="group" aria-label="View">
        <button onClick={() => zoom.by(1 / 1.2)} aria-label="Zoom out">−</button>
        <button onClick={zoom.fit} title="Fit to window">Fit</button>
        <button onClick={() => zoom.by(1.2)} aria-label="Zoom in">+</button>
        {p.children}
      </div>
    </div>
  );
}

function GroupBox({ group: g, place, onFold, onNamespace }: { group: Group; place: Place } & Pick<Props, 'onFold' | 'onNamespace'>) {
  return (
    <section class={'group' + (isNamespace(g.id) ? '' : ' apart')} style={box(place)} aria-label={g.title} data-group={g.id}>
      <button class="fold" aria-expanded="true" onClick={() => onFold(g.id, false)} title={`Collapse ${g.title}`}>
        <span aria-hidden="true">▾</span> {g.title}
      </button>
      {isNamespace(g.id) && <button class="settings" onClick={() => onNamespace(g.id)} aria-label={`Mode of ${words.namespace} ${g.title}`}>Mode…</button>}
    </section>
  );
}

interface CardProps {
  card: Card;
  place: Place;
  alerts: number;
  breaks: number; // edges inside the card that a preview would break
  denials: Edge[];
  selected: boolean;
  faded: boolean;
  flat: boolean; // it has one line of text
  peer: boolean; // of the card under the pointer
  onPick: (c: Card) => void;
}

function CardButton({ card: c, place, alerts, breaks, denials, selected, faded, peer, flat, onPick }: CardProps) {
  const { shown, more } = badges(c, place.w);
  const uses = (names: string[]) => `Also connects with ${names.map(named).join(', ')}`;
  return (
    <button
      class={`card ${c.kind}${c.step === 'open' ? ' unrestricted' : ''}${selected ? ' selected' : ''}${faded ? ' faded' : ''}${peer ? ' peer' : ''}${flat ? ' flat' : ''}${alerts || breaks ? ' alerting' : ''}`}
      style={box(place)}
      aria-pressed={selected}
      data-card={c.id}
      title={c.label}
      onClick={() => onPick(c)}
    >
      {c.kind === 'namespace' && <span class="unfold" aria-hidden="true">▸</span>}
      <span class="title">
        <span class="name">{c.label}</span>
        {c.kind === 'service' && c.workloads !== 1 && <Amount n={`×${c.workloads}`} says={c.workloads ? count(c.workloads, 'replica') : 'not running'} />}
        {c.kind === 'namespace' && <Amount n={`${c.services}`} says={count(c.services, isNamespace(c.id) ? 'service' : 'host')} />}
      </span>
      {breaks > 0 && <span class="badge bad inner">× {breaks} would break</span>}
      {denials.length > 0 && <Denials edges={denials} />}
      {alerts > 0 && <span class="badge bad" title={count(alerts, 'alert')} aria-label={count(alerts, 'alert')}>▲ {alerts}</span>}
      <span class="facts">
        <StateLabel step={c.step} mode={c.mode} />
        {c.kind === 'host' && !c.id.startsWith('node:') && <span>host network</span>}
        {c.kind === 'host' && c.hosts.length > 0 && (
          <span class="hosted" title={`On the host network: ${c.hosts.map(named).join(', ')}`}>{c.hosts.map(short).join(', ')}</span>
        )}
        {shown.map((s) => <span class="badge" key={s} title={uses([s])}>{short(s)}</span>)}
        {more.length > 0 && <span class="badge" title={uses(more)}>+{more.length}</span>}
      </span>
    </button>
  );
}

/** Denials is the mark of a client whose denied calls have no lines. */
function Denials({ edges }: { edges: Edge[] }) {
  const parts = serversByState(edges);
  const says = parts.map(({ state, servers }) => `Calls to ${count(servers, 'server')}: ${marks[state].word}`).join('. ');
  const shown = parts.map(({ state, servers }) => `${marks[state].sign} ${parts.length > 1 ? servers : count(servers, 'server')}`).join(', ');
  return <span class={`badge bad denials ${parts[0].state}`} role="img" title={says} aria-label={says}>{shown}</span>;
}

/** switchedOn returns a line without its edges that the legend hides, unless those are all. */
function switchedOn(l: Line, markOf: Props['markOf'], off: Props['off']): Line[] {
  const edges = l.edges.filter((e) => !off.has(markOf(partOf(l, [e]))));
  return edges.length ? [partOf(l, edges)] : [];
}

const Amount = ({ n, says }: { n: string; says: string }) => <span class="amount" role="img" title={says} aria-label={says}>{n}</span>;

const box = (p: Place) => ({ left: p.x + 'px', top: p.y + 'px', width: p.w + 'px', height: p.h + 'px' });

interface WireProps {
  line: Line;
  mark: Mark;
  route: Point[];
  sign?: Sign;
  title: string;
  class: string;
  onPick: (l: Line) => void;
}

function Wire({ line: l, mark, route, sign, title, class: more, onPick }: WireProps) {
  const path = useMemo(() => wirePath(route), [route]);
  const width = Math.min(maxLineWidth - 0.5, 1.4 + 0.4 * Math.log10(1 + l.rate)); // the widest lines are the urgent ones
  return (
    <g class={`wire ${mark || 'unknown'}${more}`} data-line={l.id.replace('\0', ' → ')} onClick={() => onPick(l)}>
      <title>{`${title}: ${l.edges.map(port).join(', ')}, ${marks[mark].word}`}</title>
      <path class="reach" d={path.d} />
      <path class="line" d={path.d} stroke-width={width} />
      <path class="tip" d={path.tip} />
      {sign && (
        <g class="sign" transform={`translate(${sign.x} ${sign.y})`}>
          <circle r={sign.r} />
          <text text-anchor="middle" dy="0.36em" font-size={1.7 * sign.r}>{marks[mark].sign}</text>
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

/** leastZoom lets a map that has only this share of its room shrink a little, so that a panel hides no card. */
const leastZoom = (share: number) => readable * Math.max(0.65, Math.min(1, share));

/** useZoom shows the whole map, but not below the least zoom, until the user zooms. It starts over for another view. */
function useZoom(frame: { current: HTMLDivElement | null }, scene: Size, room: Size, least: number, view: string) {
  const [chosen, setChosen] = useState<number | 'whole'>();
  useLayoutEffect(() => setChosen(undefined), [view]);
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
  return { value, by, fit: () => setChosen('whole') };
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
