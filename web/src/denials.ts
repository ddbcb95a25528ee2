// Keeps the map readable after a scan: the denials of a client with many are one mark on its card.

import type { Edge, Graph } from './api';
import { addToLine, between, edgeID, outside, picture, stateOf, withoutEdges, type Picture, type State, type View } from './model';

const maxOverlay = 40; // limits the time for the routes of single denials, and for those of a mark

/** A client's calls of one kind are a mark if they lead to that many cards. Those that have passed may be an outage. */
const kinds = [
  { many: 4, has: (e: Edge) => isDenial(e) && !e.count },
  { many: 8, has: (e: Edge) => isDenial(e) && e.count > 0 },
];
const isDenial = (e: Edge) => stateOf(e) === 'deny' || stateOf(e) === 'alert';

/** mapOf is like picture, but denials become marks, or lines of the overlay. */
export function mapOf(graph: Graph, view: View): Picture {
  const whole = picture(graph, view);

  // A scan of addresses outside folds them into one card, but each of them counts.
  const isFolded = whole.cards.some((c) => c.id === outside);
  const unfolded = isFolded ? picture(graph, { ...view, open: new Map(view.open).set(outside, true) }) : whole;
  const marked = new Set(kinds.flatMap((kind) => denialsToMark(unfolded, view, kind)));
  const clients = new Set([...marked].map((e) => e.client));
  const p = marked.size ? picture(withoutEdges(graph, marked, clients), view, graph) : whole;
  overlayAttempts(p);

  const cards = new Map(p.cards.map((c) => [c.id, c]));
  for (const e of marked) cards.get(p.cardOf.get(e.client)!)?.denials.push(e);
  const isChosen = (name: string) => name === view.focus || (view.selected !== undefined && [name, p.cardOf.get(name)].includes(view.selected));
  const isExpanded = (e: Edge) => isChosen(e.client) || e.server === view.focus || (isChosen(e.server) && !p.cardOf.has(e.server));
  expand(p, [...marked].filter(isExpanded), whole);
  return p;
}

/** serversByState counts the servers of a mark, separately for calls that are blocked and calls that a mode lets pass. */
export function serversByState(denials: Edge[]): { state: State; servers: number }[] {
  const servers = (state: State) => new Set(denials.filter((e) => stateOf(e) === state).map((e) => e.names?.[0] ?? e.server)).size;
  return (['deny', 'alert'] as const).map((state) => ({ state, servers: servers(state) })).filter((part) => part.servers > 0);
}

function denialsToMark(p: Picture, view: View, { many, has }: (typeof kinds)[number]): Edge[] {
  const previewed = new Set(view.changed?.map(edgeID));
  const byClient = new Map<string, Edge[][]>(); // the denials on each line
  for (const l of p.lines) {
    const denials = l.edges.filter((e) => has(e) && !previewed.has(edgeID(e)));
    if (!byClient.has(l.from)) byClient.set(l.from, []);
    if (denials.length) byClient.get(l.from)!.push(denials);
  }
  return [...byClient.values()].filter((lines) => lines.length >= many).flat(2);
}

/** overlayAttempts takes the calls that have never passed out of the layout, unless a card has no other line to place it. */
function overlayAttempts(p: Picture) {
  const attempts = new Set(p.lines.filter((l) => l.edges.every((e) => e.verdict === 'deny' && !e.count)));
  if (attempts.size > maxOverlay) return;
  const placed = new Set([...p.lines, ...p.hidden].filter((l) => !attempts.has(l)).flatMap((l) => [l.from, l.to]));
  for (const l of attempts) l.overlay = placed.has(l.from) && placed.has(l.to);
}

/** expand adds the lines of marked denials. whole has the cards of the servers that have no other calls. */
function expand(p: Picture, denials: Edge[], whole: Picture) {
  const lines = new Map(p.lines.map((l) => [l.id, l]));
  const before = new Set(p.lines);
  for (const e of denials.sort((a, b) => (edgeID(a) < edgeID(b) ? -1 : 1))) {
    const [from, to] = [p.cardOf.get(e.client)!, p.cardOf.get(e.server) ?? whole.cardOf.get(e.server)!];
    if (from === to) continue;
    if (lines.size === before.size + maxOverlay && !lines.has(between(from, to))) continue; // the panel of the client lists all
    if (!p.cards.some((c) => c.id === to)) p.cards.push({ ...whole.cards.find((c) => c.id === to)!, overlay: true });
    p.cardOf.set(e.server, to);
    const line = addToLine(lines, from, to, e);
    line.overlay ||= !before.has(line);
  }
  p.lines = [...lines.values()];
}
