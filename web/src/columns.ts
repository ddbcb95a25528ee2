// A drawing in columns of equal height, for graphs whose layered drawing is too long or too tall for the window.

import { ranks, type Box, type Drawing, type Point } from './layout';

const columnGap = 48;
export const rowGap = 20; // enough for an arrow
const stepCost = 250; // of a line to the next box of the same column
const backwardCost = 500; // of another line that does not lead to the right, in pixels of length
const maxSweeps = 8;

/** clientsFirst sorts boxes so that clients precede their servers, except in cycles. Those without lines lead. */
export function clientsFirst(boxes: Box[], lines: [string, string][]): Box[] {
  const rank = ranks(boxes, lines.filter(([a, b]) => a !== '' && b !== ''));
  const lined = new Set(lines.flat());
  for (const b of boxes) if (!lined.has(b.id)) rank.set(b.id, -1);
  return boxes.toSorted((a, b) => rank.get(a.id)! - rank.get(b.id)!);
}

/** inColumns fills columns of at most this height with the boxes, in their order. */
export function inColumns(boxes: Box[], height: number): Drawing {
  const heightOf = (column: Box[]) => column.reduce((sum, b) => sum + b.h + rowGap, -rowGap);
  const columns: Box[][] = [];
  for (const b of boxes) {
    const last = columns.at(-1);
    if (last && heightOf([...last, b]) <= height) last.push(b);
    else columns.push([b]);
  }

  const h = Math.max(0, ...columns.map(heightOf));
  const at = new Map<string, Point>();
  let x = 0;
  for (const column of columns) {
    const w = Math.max(...column.map((b) => b.w));
    const spare = (h - heightOf(column)) / column.length;
    let y = spare / 2;
    for (const b of column) {
      at.set(b.id, { x: x + (w - b.w) / 2, y });
      y += b.h + rowGap + spare;
    }
    x += w + columnGap;
  }
  return { at, bends: new Map(), w: Math.max(0, x - columnGap), h };
}

/** untangle exchanges boxes of a drawing from inColumns while that shortens its lines. The size stays the same. */
export function untangle(d: Drawing, boxes: Box[], lines: [string, string][]): Drawing {
  const middle = (b: Box) => ({ x: d.at.get(b.id)!.x + b.w / 2, y: d.at.get(b.id)!.y + b.h / 2 });
  const columnWidth = (x: number) => Math.max(...boxes.filter((b) => middle(b).x === x).map((b) => b.w));
  const items = boxes.map((b) => ({
    ...b,
    slot: { ...middle(b), w: columnWidth(middle(b).x) },
    costs: [] as (() => number)[], // of its lines
  }));

  const byID = new Map(items.map((item) => [item.id, item]));
  for (const [a, b] of lines) {
    // As in a layered drawing, lines from elsewhere enter on the left and leave on the right.
    const [from, to] = [byID.get(a), byID.get(b)];
    const cost = () => {
      const dx = (to?.slot.x ?? d.w) - (from?.slot.x ?? 0);
      const dy = from && to ? to.slot.y - from.slot.y : 0;
      if (from && to && dx === 0 && Math.abs(dy) < 2 * from.h) return stepCost; // a straight arrow up or down
      return Math.sqrt(dx * dx + dy * dy) + (dx > 0 ? 0 : backwardCost - dx);
    };
    from?.costs.push(cost);
    to?.costs.push(cost);
  }

  const total = (costs: (() => number)[]) => costs.reduce((sum, cost) => sum + cost(), 0);
  for (let sweep = 0, improved = true; improved && sweep < maxSweeps; sweep++) {
    improved = false;
    for (const [i, a] of items.entries()) {
      for (const b of items.slice(i + 1)) {
        if (a.h !== b.h || a.w > b.slot.w || b.w > a.slot.w) continue;
        const before = total(a.costs) + total(b.costs);
        [a.slot, b.slot] = [b.slot, a.slot];
        if (total(a.costs) + total(b.costs) < before - 1) improved = true;
        else [a.slot, b.slot] = [b.slot, a.slot];
      }
    }
  }
  return { ...d, at: new Map(items.map((b) => [b.id, { x: b.slot.x - b.w / 2, y: b.slot.y - b.h / 2 }])) };
}
