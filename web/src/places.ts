// Where cards and groups stand. What stands somewhere stays there while others come and go.

import { arrange, arrangeGroups, groupPadding, groupTitle, linksOf, readable, roomy, withRows } from './arrange';
import type { Arrangement } from './arrange';
import { cardH, cardW, minCardW } from './cardSize';
import type { Point } from './layout';
import type { Group, Line, Picture } from './model';
import { zoomToFit, type Size } from './pack';
import { Router } from './route';

/** maxZoom is the zoom of a map that is much smaller than the window. */
export const maxZoom = 1.35;
const maxStretch = 5;

/** loopRoom is the space on the right for lines between the cards of the last column. */
export const loopRoom = 24;

/** leastZoom lets a map that has only this share of its room shrink a little, so that a panel hides no card. */
export const leastZoom = (share: number) => readable * Math.max(0.65, Math.min(1, share));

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

export class Places {
  private kept?: Arrangement & { key: string; lines: number };
  private routed?: { layout: string; router: Router };

  /** routerFor keeps the routes while the cards stay where they are. */
  private routerFor(cards: Place[]): Router {
    const layout = JSON.stringify(cards);
    if (this.routed?.layout !== layout) this.routed = { layout, router: new Router(cards) };
    return this.routed.router;
  }

  /** tidy forgets where everything stood. */
  tidy() {
    this.kept = undefined;
  }

  /** place arranges the map for room. Beside a panel, the same arrangement is spread over a smaller width. */
  place(p: Picture, room: Size, width = room.w): Scene {
    const { inner, outer } = this.arrangement(p, room);
    const { spread, w, h } = filling(outer, { w: width, h: room.h }, leastZoom(width / room.w));
    const groupOf = new Map(p.groups.flatMap((g) => g.cards.map((c) => [c.id, g.id])));
    const cards = new Map<string, Place>();
    const groups = new Map<string, Place>();
    const bends = new Map([...outer.bends].map(([id, points]) => [id, points.map(spread)]));

    for (const g of p.groups) {
      const [corner, d] = [outer.at.get(g.id)!, inner.get(g.id)!];
      const origin = g.folded ? corner : { x: corner.x + groupPadding, y: corner.y + groupPadding + groupTitle };
      const move = (q: Point) => spread({ x: origin.x + q.x, y: origin.y + q.y });
      for (const c of g.cards) {
        const { x, y } = d.at.get(c.id)!;
        const middle = move({ x: x + cardW(c) / 2, y: y + cardH / 2 });
        cards.set(c.id, { x: middle.x - cardW(c) / 2, y: middle.y - cardH / 2, w: cardW(c), h: cardH });
      }
      for (const [id, points] of d.bends) if (!g.folded) bends.set(id, points.map(move));
      groups.set(g.id, around(g.cards.map((c) => cards.get(c.id)!)));
    }

    let found: Router | undefined;
    const router = () => (found ??= this.routerFor([...cards.values()]));
    return { cards, groups, groupOf, bends, ports: ports(p.lines, cards), router, w: w + loopRoom, h };
  }

  /**
   * arrangement keeps the cards in place, with new ones at the bottom of their group. It starts over when the groups or
   * the window change, when the number of lines has grown by half, or when new cards no longer fit.
   */
  private arrangement(p: Picture, room: Size): Arrangement {
    const links = linksOf(p);
    const lines = [...links.inner.values()].flat().length;
    const key = JSON.stringify([room, p.groups.map((g) => [g.id, g.folded].join()).sort()]);
    const kept = this.kept;

    if (kept?.key === key && lines <= 1.5 * kept.lines) {
      const added = (g: Group) => g.cards.filter((c) => !kept.inner.get(g.id)!.at.has(c.id));
      if (!p.groups.some((g) => added(g).length)) return kept;
      const inner = new Map(p.groups.map((g) => [g.id, withRows(kept.inner.get(g.id)!, added(g), 3)]));
      const grown = arrangeGroups(p.groups, inner, links, room);
      if (zoomToFit(grown.outer, room) >= readable) return (this.kept = { ...kept, ...grown });
    }
    this.kept = { ...arrange(p.groups, links, room), key, lines };
    return this.kept;
  }
}

/** filling gives a drawing the shape of room. spread moves the middles of cards apart; the cards keep their size. */
function filling(d: Size, room: Size, least: number): Size & { spread: (p: Point) => Point } {
  const fit = Math.max(least, zoomToFit(d, room));
  const zoom = Math.min(fit, maxZoom, Math.max(1, fit / roomy));
  const axis = (has: number, wants: number, card: number) => {
    const factor = has > card ? Math.min(maxStretch, Math.max(1, (wants - card) / (has - card))) : 1;
    const move = (v: number) => v + Math.max(0, Math.min(has - card, v - card / 2)) * (factor - 1);
    return { length: move(has), move };
  };
  const [x, y] = [axis(d.w, room.w / zoom, minCardW), axis(d.h, room.h / zoom, cardH + 2 * groupPadding)];
  return { w: x.length, h: y.length, spread: (p) => ({ x: Math.round(x.move(p.x)), y: Math.round(y.move(p.y)) }) };
}

/** around returns the box of a group with these cards. */
function around(cards: Place[]): Place {
  const x = Math.min(...cards.map((c) => c.x)) - groupPadding;
  const y = Math.min(...cards.map((c) => c.y)) - groupPadding - groupTitle;
  const right = Math.max(...cards.map((c) => c.x + c.w)) + groupPadding;
  const bottom = Math.max(...cards.map((c) => c.y + c.h)) + groupPadding;
  return { x, y, w: right - x, h: bottom - y };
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
