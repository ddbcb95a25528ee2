// Where cards and groups stand. What stands somewhere stays there while others come and go.

import { cardH, cardW } from './cardSize';
import { between, layered, type Drawing, type Point } from './layout';
import { everybody, type Card, type Group, type Line, type Picture } from './model';
import { components, extent, pack } from './pack';
import { Router } from './route';

const pad = 10;
const title = 22;
const gap = 12; // between cards without lines
const tall = 9; // cards without lines in a column

export interface Place extends Point {
  w: number;
  h: number;
}

export interface Scene {
  cards: Map<string, Place>;
  groups: Map<string, Place>;
  groupOf: Map<string, string>; // by card
  bends: Map<string, Point[]>;
  ports: Map<string, { from: number; to: number }>; // by line: the distance of its ends from the middle of their cards
  router: () => Router;
  w: number;
  h: number;
}

interface Kept {
  drawing: Drawing;
  lines: number;
}

export class Places {
  private kept = new Map<string, Kept>();
  private routed?: { layout: string; router: Router };

  /** routerFor keeps the routes while the cards stay where they are. */
  private routerFor(cards: Place[]): Router {
    const layout = JSON.stringify(cards);
    if (this.routed?.layout !== layout) this.routed = { layout, router: new Router(cards) };
    return this.routed.router;
  }

  /** tidy forgets where everything stood. */
  tidy() {
    this.kept.clear();
  }

  place(p: Picture): Scene {
    const groupOf = new Map(p.groups.flatMap((g) => g.cards.map((c) => [c.id, g.id])));
    const inner = new Map<string, [string, string][]>(p.groups.map((g) => [g.id, []]));
    const outer = new Map<string, [string, string]>();
    for (const l of p.lines) {
      const [a, b] = [groupOf.get(l.from)!, groupOf.get(l.to)!];
      if (a === b) inner.get(a)!.push([l.from, l.to]);
      else if (a !== everybody && b !== everybody) {
        outer.set(between(a, b), [a, b]);
        inner.get(a)!.push([l.from, '']);
        inner.get(b)!.push(['', l.to]);
      }
    }
    let found: Router | undefined;
    const router = () => (found ??= this.routerFor([...scene.cards.values()]));
    const scene: Scene = { cards: new Map(), groups: new Map(), groupOf, bends: new Map(), ports: new Map(), router, w: 0, h: 0 };
    const drawings = new Map(p.groups.map((g) => [g.id, this.drawing(g, inner.get(g.id)!)]));
    const size = (g: Group, d = drawings.get(g.id)!) => (g.folded ? { id: g.id, w: d.w, h: d.h } : { id: g.id, w: d.w + 2 * pad, h: d.h + 2 * pad + title });
    const apart = p.groups.find((g) => g.id === everybody);
    const boxes = p.groups.filter((g) => g !== apart).map((g) => size(g));
    const pairs = [...outer.values()];
    const parts = components(boxes.map((b) => b.id), pairs).map((ids) => layered(boxes.filter((b) => ids.includes(b.id)), pairs));
    if (apart) {
      // The shared services form a row or a column, whichever leaves the map larger.
      const whole = (d: Drawing) => extent(pack([...parts, size(apart, d)]));
      const [row, column] = [6, Math.ceil(apart.cards.length / tall)].map((wide) => grid(apart.cards, wide));
      drawings.set(apart.id, whole(column) < whole(row) ? column : row);
      parts.push(layered([size(apart)], []));
    }
    const packed = pack(parts);
    const corners = new Map<string, Point>();
    parts.forEach((part, i) => {
      const move = (q: Point) => ({ x: q.x + packed.at[i].x, y: q.y + packed.at[i].y });
      for (const [id, corner] of part.at) corners.set(id, move(corner));
      for (const [id, bends] of part.bends) scene.bends.set(id, bends.map(move));
    });
    [scene.w, scene.h] = [packed.w, packed.h];
    for (const g of p.groups) {
      const { x, y } = corners.get(g.id)!;
      const { w, h } = size(g);
      scene.groups.set(g.id, { x, y, w, h });
      const d = drawings.get(g.id)!;
      const move = (q: Point) => (g.folded ? { x: q.x + x, y: q.y + y } : { x: q.x + x + pad, y: q.y + y + pad + title });
      for (const c of g.cards) scene.cards.set(c.id, { ...move(d.at.get(c.id)!), w: cardW(c), h: cardH });
      for (const [id, bends] of d.bends) scene.bends.set(id, bends.map(move));
    }
    scene.ports = ports(p.lines, scene.cards);
    return scene;
  }

  /** drawing keeps a group as it was, with newcomers below, until half as many lines again have come. */
  private drawing(g: Group, lines: [string, string][]): Drawing {
    const key = g.id + (g.folded ? ' folded' : '');
    const before = this.kept.get(key);
    const stays = before !== undefined && lines.length <= 1.5 * before.lines && g.cards.some((c) => before.drawing.at.has(c.id));
    const kept = stays ? { drawing: keep(before.drawing, g), lines: before.lines } : { drawing: draw(g, lines), lines: lines.length };
    this.kept.set(key, kept);
    return kept.drawing;
  }
}

/** ports spreads the lines of a card over its side, in the order of their other ends, so that they do not merge. */
function ports(lines: Line[], cards: Map<string, Place>): Scene['ports'] {
  const out = new Map(lines.map((l) => [l.id, { from: 0, to: 0 }]));
  for (const [end, other] of [['from', 'to'], ['to', 'from']] as const) {
    const byCard = new Map<string, Line[]>(lines.map((l) => [l[end], []]));
    for (const l of lines) byCard.get(l[end])!.push(l);
    for (const list of byCard.values()) {
      const step = Math.min(10, (cardH - 16) / Math.max(1, list.length - 1));
      list.sort((a, b) => cards.get(a[other])!.y - cards.get(b[other])!.y);
      list.forEach((l, i) => (out.get(l.id)![end] = (i - (list.length - 1) / 2) * step));
    }
  }
  return out;
}

function keep(old: Drawing, g: Group): Drawing {
  const fresh = g.cards.filter((c) => !old.at.has(c.id));
  if (!fresh.length) return old;
  const at = new Map(old.at);
  const size = rows(fresh, 3, old.h + gap, at);
  return { ...old, at, w: Math.max(old.w, size.w), h: size.h };
}

function draw(g: Group, lines: [string, string][]): Drawing {
  const lined = new Set(lines.flat());
  const drawing = layered(g.cards.filter((c) => lined.has(c.id)).map((c) => ({ id: c.id, w: cardW(c), h: cardH })), lines);
  const alone = g.cards.filter((c) => !lined.has(c.id));
  if (!alone.length) return drawing;
  const wide = Math.max(1, Math.round(drawing.w / 260), Math.ceil(alone.length / tall));
  const size = rows(alone, wide, drawing.h ? drawing.h + gap : 0, drawing.at);
  return { ...drawing, w: Math.max(drawing.w, size.w), h: size.h };
}

function grid(cards: Card[], wide: number): Drawing {
  const at = new Map<string, Point>();
  return { at, bends: new Map(), ...rows(cards, wide, 0, at) };
}

/** rows places cards side by side, so many in a row, from a height on. */
function rows(cards: Card[], wide: number, top: number, at: Map<string, Point>): { w: number; h: number } {
  const step = Math.max(...cards.map(cardW)) + 2 * gap;
  cards.forEach((c, i) => at.set(c.id, { x: (i % wide) * step, y: top + Math.floor(i / wide) * (cardH + gap) }));
  return { w: Math.max(...cards.map((c) => at.get(c.id)!.x + cardW(c))), h: top + Math.ceil(cards.length / wide) * (cardH + gap) - gap };
}
