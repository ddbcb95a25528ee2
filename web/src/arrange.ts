// Chooses the drawings of the groups, and of the cards in each, so that the map is readable in a window.

import { cardH, cardW } from './cardSize';
import { clientsFirst, inColumns, rowGap, untangle } from './columns';
import { between, layered, type Box, type Drawing, type Point } from './layout';
import { everybody, type Card, type Group, type Picture } from './model';
import { components, pack, zoomToFit, type Size } from './pack';

/** readable is the zoom at which the names on cards have 12 pixels. */
export const readable = 0.8;
const comfortable = 0.87; // 13 pixels; larger names do not justify fewer columns

/** roomy is the zoom from which spare room goes to the lines instead of larger cards. */
export const roomy = 1.25;

export const groupPadding = 10;
export const groupTitle = 22;
const gap = 12; // between cards without lines
const tall = 9; // cards without lines in a column
const maxEvenW = 270;
const columnW = 300; // a typical card, and the gap after it

type Pair = [string, string];

export interface Arrangement {
  inner: Map<string, Drawing>; // the cards of each group
  outer: Drawing; // the groups
}

export interface Links {
  inner: Map<string, Pair[]>; // by group; '' stands for a card of another group
  outer: Pair[];
}

/** linksOf returns the lines that determine the layout. Those of shared services come and go with the selection. */
export function linksOf(p: Picture): Links {
  const groupOf = new Map(p.groups.flatMap((g) => g.cards.map((c) => [c.id, g.id])));
  const inner = new Map<string, Pair[]>(p.groups.map((g) => [g.id, []]));
  const outer = new Map<string, Pair>();
  for (const l of p.lines) {
    const [a, b] = [groupOf.get(l.from)!, groupOf.get(l.to)!];
    if (a === everybody || b === everybody) continue;
    if (a === b) inner.get(a)!.push([l.from, l.to]);
    else {
      outer.set(between(a, b), [a, b]);
      inner.get(a)!.push([l.from, '']);
      inner.get(b)!.push(['', l.to]);
    }
  }
  return { inner, outer: [...outer.values()] };
}

/**
 * arrange returns an arrangement that is readable in room, or else the one that comes closest. Layered drawings show
 * the direction of calls best, so large groups are confined to fewer columns only where that helps.
 */
export function arrange(groups: Group[], links: Links, room: Size): Arrangement {
  const natural = new Map(groups.map((g) => [g.id, layeredCards(g.cards, links.inner.get(g.id)!)]));
  const confined = (g: Group, columns: number) => {
    const d = natural.get(g.id)!;
    if (d.w <= columns * columnW && groupBox(g, d).h * readable <= room.h) return d;
    const height = Math.ceil(g.cards.length / columns) * (cardH + rowGap);
    return inColumns(clientsFirst(evenBoxes(g.cards), links.inner.get(g.id)!), height);
  };

  const legibility = (a: Arrangement) => Math.min(readable, zoomToFit(a.outer, room));
  const size = (a: Arrangement) => Math.min(comfortable, zoomToFit(a.outer, room));
  const rightward = ({ inner, outer }: Arrangement) =>
    links.outer.filter(([a, b]) => outer.at.get(a)!.x + inner.get(a)!.w < outer.at.get(b)!.x).length;

  let best = arrangeGroups(groups, natural, links, room);
  if (legibility(best) === readable) return best;

  const widest = Math.max(room.w / readable / columnW, ...groups.map((g) => Math.sqrt(g.cards.length / 2)));
  for (let columns = Math.floor(widest); columns >= 2; columns--) {
    const next = arrangeGroups(groups, new Map(groups.map((g) => [g.id, confined(g, columns)])), links, room);
    const gains = [legibility, rightward, size].map((measure) => measure(next) - measure(best));
    if ((gains.find((gain) => gain !== 0) ?? 0) > 0) best = next;
  }

  for (const g of groups) {
    const d = best.inner.get(g.id)!;
    if (d !== natural.get(g.id)) best.inner.set(g.id, untangle(d, evenBoxes(g.cards), links.inner.get(g.id)!));
  }
  return best;
}

/** arrangeGroups places groups whose cards are drawn: in layers if that is readable, or else in columns. */
export function arrangeGroups(groups: Group[], drawn: Map<string, Drawing>, links: Links, room: Size): Arrangement {
  const boxesOf = (inner: Map<string, Drawing>) => groups.map((g) => groupBox(g, inner.get(g.id)!));
  const zoom = (a: Arrangement) => Math.min(roomy, zoomToFit(a.outer, room));
  const largest = (list: Arrangement[]) => list.reduce((a, b) => (zoom(b) > zoom(a) ? b : a));

  // The shared services form a row or a column.
  const shared = groups.find((g) => g.id === everybody)?.cards;
  const variants = shared
    ? [6, Math.ceil(shared.length / tall)].map((wide) => new Map(drawn).set(everybody, withRows(empty, shared, wide)))
    : [new Map(drawn)];
  const layers = largest(variants.map((inner) => ({ inner, outer: layeredGroups(boxesOf(inner), links.outer, room) })));
  if (zoom(layers) >= readable) return layers;

  const inner = variants.at(-1)!;
  const boxes = clientsFirst(boxesOf(inner), links.outer);
  const heights = Array.from({ length: 75 }, (_, i) => (room.h / 4) * 1.05 ** i);
  const best = largest([layers, ...heights.map((h) => ({ inner, outer: inColumns(boxes, h) }))]);
  return best === layers ? best : { inner, outer: untangle(best.outer, boxes, links.outer) };
}

const empty: Drawing = { at: new Map(), bends: new Map(), w: 0, h: 0 };

const cardBox = (c: Card): Box => ({ id: c.id, w: cardW(c), h: cardH });

/** evenBoxes gives all cards but those with very long names the same width, so that they fit any column. */
function evenBoxes(cards: Card[]): Box[] {
  const common = Math.max(...cards.map(cardW).filter((w) => w <= maxEvenW));
  return cards.map((c) => ({ ...cardBox(c), w: Math.max(common, cardW(c)) }));
}

function groupBox(g: Group, d: Drawing): Box {
  if (g.folded) return cardBox(g.cards[0]);
  return { id: g.id, w: d.w + 2 * groupPadding, h: d.h + 2 * groupPadding + groupTitle };
}

/** layeredGroups draws each connected part in layers, and packs the parts. */
function layeredGroups(boxes: Box[], pairs: Pair[], room: Size): Drawing {
  const sets = components(boxes.map((b) => b.id), pairs);
  const parts = sets.map((ids) => layered(boxes.filter((b) => ids.includes(b.id)), pairs));
  const packed = pack(parts, room);
  const out: Drawing = { at: new Map(), bends: new Map(), w: packed.w, h: packed.h };
  parts.forEach((part, i) => {
    const move = (q: Point) => ({ x: q.x + packed.at[i].x, y: q.y + packed.at[i].y });
    for (const [id, corner] of part.at) out.at.set(id, move(corner));
    for (const [id, bends] of part.bends) out.bends.set(id, bends.map(move));
  });
  return out;
}

/** layeredCards draws the cards that have lines in layers, and the others below them. */
function layeredCards(cards: Card[], lines: Pair[]): Drawing {
  const lined = new Set(lines.flat());
  const drawing = layered(cards.filter((c) => lined.has(c.id)).map(cardBox), lines);
  const alone = cards.filter((c) => !lined.has(c.id));
  return withRows(drawing, alone, Math.max(1, Math.round(drawing.w / 260), Math.ceil(alone.length / tall)));
}

/** withRows returns a drawing with more cards below it, in rows of the given length. */
export function withRows(d: Drawing, cards: Card[], wide: number): Drawing {
  const out = { ...d, at: new Map(d.at) };
  const top = d.h ? d.h + gap : 0;
  const step = Math.max(...cards.map(cardW)) + 2 * gap;
  cards.forEach((c, i) => {
    const corner = { x: (i % wide) * step, y: top + Math.floor(i / wide) * (cardH + gap) };
    out.at.set(c.id, corner);
    out.w = Math.max(out.w, corner.x + cardW(c));
    out.h = corner.y + cardH;
  });
  return out;
}
