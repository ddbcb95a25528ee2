// Translates a picture into a graph for ELK, and ELK's result into places on the map.

import type { ElkExtendedEdge, ElkNode, LayoutOptions } from 'elkjs/lib/elk-api';
import { cardSize, titleW } from './cardSize';
import type { Picture } from './model';

export interface Point {
  x: number;
  y: number;
}

export interface Size {
  w: number;
  h: number;
}

export type Place = Point & Size;

export interface Scene extends Size {
  cards: Map<string, Place>;
  boxes: Map<string, Place>;
  routes: Map<string, Point[]>; // by line: its start, its corners and its end
  compact: boolean;
}

/** Outline is the part of a picture that decides its layout. It has no counts or states, and a fixed order. */
export interface Outline {
  cards: { id: string; roomy: Size; compact: Size; box?: string }[];
  boxes: { id: string; w: number }[]; // with their least width
  lines: { id: string; from: string; to: string }[];
}

export function outline(p: Picture): Outline {
  const byID = (a: { id: string }, b: { id: string }) => (a.id < b.id ? -1 : 1);
  const boxOf = new Map(p.boxes.flatMap((g) => g.cards.map((c) => [c.id, g.id])));
  return {
    cards: p.cards.filter((c) => !c.overlay).map((c) => ({ id: c.id, roomy: cardSize(c, false), compact: cardSize(c, true), box: boxOf.get(c.id) })).sort(byID),
    boxes: p.boxes.map((g) => ({ id: g.id, w: titleW(g.title) })).sort(byID),
    lines: p.lines.filter((l) => !l.overlay).map(({ id, from, to }) => ({ id, from, to })).sort(byID),
  };
}

/** Style is one way to draw a graph. */
export interface Style {
  direction: 'RIGHT' | 'DOWN'; // from clients to servers
  placement: 'NETWORK_SIMPLEX' | 'BRANDES_KOEPF' | 'SIMPLE'; // the fewest bends, nearly as few in less time, or the least space
  compact?: boolean; // small cards and gaps
  seed?: number; // of the random choices that reduce crossings
}

/** Engine runs ELK. */
export type Engine = (graph: ElkNode) => Promise<ElkNode>;

/** portGap is the distance between the ends of lines on a card. It fits an arrowhead. */
const portGap = 10;

function layered({ direction, placement, compact, seed = 1 }: Style): LayoutOptions {
  const gap = (roomy: number, narrow: number) => String(compact ? narrow : roomy);
  return {
    'elk.algorithm': 'layered',
    'elk.edgeRouting': 'ORTHOGONAL',
    'elk.direction': direction,
    'elk.randomSeed': String(seed),
    'elk.layered.nodePlacement.strategy': placement,
    'elk.spacing.nodeNode': gap(20, 12),
    'elk.spacing.edgeNode': gap(12, 8),
    'elk.spacing.edgeEdge': gap(10, 7),
    'elk.layered.spacing.nodeNodeBetweenLayers': gap(36, 24),
    'elk.layered.spacing.edgeNodeBetweenLayers': gap(16, 11),
    'elk.layered.spacing.edgeEdgeBetweenLayers': gap(10, 6),
  };
}

const boxPadding = 14;
export const titleH = 38;
const padding = (all: number, top = all, right = all) => ({ 'elk.padding': `[top=${top},left=${all},bottom=${all},right=${right}]` });

/** packed arranges nodes that no line connects, in the shape of room. */
const packed = (id: string, children: ElkNode[], room: Size): ElkNode => ({
  id,
  children,
  layoutOptions: {
    'elk.algorithm': 'rectpacking',
    'elk.hierarchyHandling': 'SEPARATE_CHILDREN',
    'elk.aspectRatio': String(room.w / room.h),
    'elk.spacing.nodeNode': '18',
    ...padding(0),
  },
});

/** elkGraph has one node for each part of the map that lines connect. The layered algorithm places each on its own. */
function elkGraph(o: Outline, room: Size, style: Style): ElkNode {
  const options = layered(style);
  const cards = new Map(o.cards.map((c) => [c.id, cardNode(c.id, style.compact ? c.compact : c.roomy)]));
  const edges = o.lines.map((l): ElkExtendedEdge => {
    // Each line has its own ports, so lines never merge, and a card grows until they fit.
    const [source, target] = [`from:${l.id}`, `to:${l.id}`];
    cards.get(l.from)!.ports!.push({ id: source });
    cards.get(l.to)!.ports!.push({ id: target });
    return { id: `line:${l.id}`, sources: [source], targets: [target] };
  });

  // A top node is a box, or a card that is in none.
  const topOf = new Map(o.cards.map((c) => [c.id, c.box === undefined ? `card:${c.id}` : `box:${c.box}`]));
  const topNode = (id: string): ElkNode => {
    const inside = o.cards.filter((c) => topOf.get(c.id) === id).map((c) => cards.get(c.id)!);
    if (id.startsWith('card:')) return inside[0];
    const loose = inside.filter((c) => !c.ports!.length);
    const children = inside.filter((c) => c.ports!.length);
    if (loose.length) children.push(packed(`loose:${id}`, loose, room));

    // The padding makes room for the title, because ELK's minimum size of a box depends on the direction.
    const spare = o.boxes.find((b) => `box:${b.id}` === id)!.w - Math.max(...inside.map((c) => c.width!)) - boxPadding;
    return { id, children, layoutOptions: { ...options, ...padding(boxPadding, titleH, Math.max(boxPadding, spare)) } };
  };

  const parts = connected([...new Set(topOf.values())], o.lines.map((l) => [topOf.get(l.from)!, topOf.get(l.to)!]));
  const partNode = (tops: Set<string>, i: number): ElkNode => ({
    id: `part:${i}`,
    children: [...tops].map(topNode),
    edges: edges.filter((_, j) => tops.has(topOf.get(o.lines[j].from)!)),
    layoutOptions: { ...options, 'elk.hierarchyHandling': 'INCLUDE_CHILDREN', ...padding(0) },
  });
  return packed('map', parts.map(partNode), room);
}

const cardNode = (id: string, { w, h }: Size): ElkNode => ({
  id: `card:${id}`,
  width: w,
  height: h,
  ports: [],
  layoutOptions: {
    'elk.nodeSize.constraints': 'PORTS MINIMUM_SIZE',
    'elk.nodeSize.minimum': `(${w},${h})`,
    'elk.spacing.portPort': String(portGap),
  },
});

/** connected returns the sets of nodes that the pairs connect, the largest first. */
function connected(nodes: string[], pairs: [string, string][]): Set<string>[] {
  const partOf = new Map(nodes.map((n) => [n, new Set([n])]));
  for (const [a, b] of pairs) {
    const [into, from] = [partOf.get(a)!, partOf.get(b)!];
    if (into !== from) for (const n of from) partOf.set(n, into.add(n));
  }
  return [...new Set(partOf.values())].sort((a, b) => b.size - a.size);
}

/** sceneOf converts ELK's coordinates, which are relative to the enclosing node, to those of the map. */
function sceneOf(root: ElkNode, compact: boolean): Scene {
  const places = new Map<string, Place>();
  const edges: ElkExtendedEdge[] = [];
  const visit = (n: ElkNode, origin: Point) => {
    const place = { x: origin.x + (n.x ?? 0), y: origin.y + (n.y ?? 0), w: n.width ?? 0, h: n.height ?? 0 };
    places.set(n.id, place);
    edges.push(...(n.edges ?? []));
    for (const child of n.children ?? []) visit(child, place);
  };
  visit(root, { x: 0, y: 0 });

  const routes = edges.map((e): [string, Point[]] => {
    const [{ startPoint, bendPoints = [], endPoint }, origin] = [e.sections![0], places.get(e.container!)!];
    return [e.id, [startPoint, ...bendPoints, endPoint].map((p) => ({ x: origin.x + p.x, y: origin.y + p.y }))];
  });
  const only = <T>(prefix: string, all: Iterable<[string, T]>) => new Map([...all].filter(([id]) => id.startsWith(prefix)).map(([id, v]) => [id.slice(prefix.length), v]));
  return { cards: only('card:', places), boxes: only('box:', places), routes: only('line:', routes), w: root.width ?? 0, h: root.height ?? 0, compact };
}

export async function layOut(engine: Engine, o: Outline, room: Size, style: Style): Promise<Scene> {
  return sceneOf(await engine(elkGraph(o, room, style)), style.compact ?? false);
}
