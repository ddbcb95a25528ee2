// A layered drawing (Sugiyama, Tagawa, Toda 1981): who calls stands left of whom it calls. It takes
// milliseconds where libraries for it take minutes, with 500 services and 5,000 edges.

export interface Box {
  id: string;
  w: number;
  h: number;
}

export interface Point {
  x: number;
  y: number;
}

export interface Drawing {
  at: Map<string, Point>; // upper left corners
  bends: Map<string, Point[]>; // by "from\0to": where a long line passes between boxes
  w: number;
  h: number;
}

export const between = (from: string, to: string) => from + '\0' + to;

const gapX = 40; // between columns with one line
const gapPerLine = 7; // more lines need more room to stay apart
const gapMax = 120;
const gapY = 10;
const lane = 8; // height of a line that passes a column

interface Item {
  id: string;
  w: number;
  h: number;
  left: Item[];
  right: Item[];
  y: number;
  lineOf?: string;
}

/**
 * layered places boxes so that most lines lead from left to right, and few cross. Lines from outside the drawing
 * come in from its left, where no box is called '', and leave at its right.
 */
export function layered(boxes: Box[], lines: [string, string][]): Drawing {
  const ids = new Set(boxes.map((b) => b.id));
  const pairs = lines.filter(([a, b]) => a !== b && ids.has(a) && ids.has(b));
  const rank = ranks(boxes, pairs);
  const dense = boxes.length > 12 && pairs.length > 3 * boxes.length;
  if (dense) square(rank);
  const columns: Item[][] = [];
  const items = new Map<string, Item>();
  for (const b of boxes) {
    const item = { ...b, left: [], right: [], y: 0 };
    items.set(b.id, item);
    (columns[rank.get(b.id)!] ??= []).push(item);
  }
  const chains = connect(pairs, rank, items, columns, !dense);
  for (const [a, b] of lines) {
    if (a === '' && ids.has(b)) pass(chains, between(a, b), undefined, items.get(b), 0, dense ? 0 : rank.get(b)!, columns);
    if (b === '' && ids.has(a)) pass(chains, between(a, b), items.get(a), undefined, rank.get(a)! + 1, dense ? 0 : columns.length, columns);
  }
  order(columns);
  return coordinates(columns, chains);
}

/** ranks gives each box its column: right of all that call it, but for circles. */
export function ranks(boxes: Box[], pairs: [string, string][]): Map<string, number> {
  const out = new Map<string, string[]>(boxes.map((b) => [b.id, []]));
  const callers = new Map<string, number>(boxes.map((b) => [b.id, 0]));
  for (const [a, b] of pairs) {
    out.get(a)!.push(b);
    callers.set(b, callers.get(b)! + 1);
  }
  // Who calls most and is called least comes first, so that a circle is broken where it goes back to it.
  const lead = (id: string) => callers.get(id)! - out.get(id)!.length;
  const first = boxes.map((b) => b.id).sort((a, b) => lead(a) - lead(b) || (a < b ? -1 : 1));
  const done: string[] = [];
  const state = new Map<string, 'open' | 'done'>();
  const forward = new Map<string, string[]>();
  const visit = (start: string) => {
    const stack = [{ id: start, next: 0 }];
    state.set(start, 'open');
    forward.set(start, []);
    while (stack.length) {
      const top = stack[stack.length - 1];
      const to = out.get(top.id)![top.next++];
      if (to === undefined) {
        state.set(top.id, 'done');
        done.push(top.id);
        stack.pop();
      } else if (state.get(to) !== 'open') {
        forward.get(top.id)!.push(to);
        if (!state.has(to)) {
          state.set(to, 'open');
          forward.set(to, []);
          stack.push({ id: to, next: 0 });
        }
      }
    }
  };
  for (const id of first) if (!state.has(id)) visit(id);
  const rank = new Map<string, number>(boxes.map((b) => [b.id, 0]));
  for (const id of done.reverse()) {
    for (const to of forward.get(id)!) rank.set(to, Math.max(rank.get(to)!, rank.get(id)! + 1));
  }
  // Whom nobody calls stands next to the first that it calls.
  for (const b of boxes) {
    const to = forward.get(b.id)!;
    if (callers.get(b.id) === 0 && to.length) rank.set(b.id, Math.min(...to.map((t) => rank.get(t)!)) - 1);
  }
  return rank;
}

/** square makes as many columns as rows where everybody calls everybody: there no order can be seen anyway. */
function square(rank: Map<string, number>) {
  const sorted = [...rank].sort(([, a], [, b]) => a - b);
  const rows = Math.ceil(Math.sqrt(sorted.length * 1.6));
  sorted.forEach(([id], i) => rank.set(id, Math.floor(i / rows)));
}

/** connect links neighbours; a longer line gets an item in each column that it passes, if lanes are wanted. */
function connect(pairs: [string, string][], rank: Map<string, number>, items: Map<string, Item>, columns: Item[][], lanes: boolean) {
  const chains = new Map<string, Item[]>();
  for (const [a, b] of pairs) {
    const [from, to] = rank.get(a)! < rank.get(b)! ? [a, b] : [b, a];
    if (rank.get(from) === rank.get(to)) continue;
    pass(chains, between(a, b), items.get(from), items.get(to), rank.get(from)! + 1, lanes ? rank.get(to)! : 0, columns);
    if (from !== a) chains.get(between(a, b))!.reverse();
  }
  return chains;
}

/** pass leads a line through the columns from first to before last. */
function pass(chains: Map<string, Item[]>, key: string, from: Item | undefined, to: Item | undefined, first: number, last: number, columns: Item[][]) {
  if (chains.has(key)) return;
  const chain: Item[] = [];
  const link = (next: Item) => {
    if (from) {
      from.right.push(next);
      next.left.push(from);
    }
    from = next;
  };
  for (let r = first; r < last; r++) {
    const item: Item = { id: key + r, w: 0, h: lane, left: [], right: [], y: 0, lineOf: key };
    link(item);
    columns[r].push(item);
    chain.push(item);
  }
  if (to) link(to);
  chains.set(key, chain);
}

/** order sorts each column by the middle of its neighbours, to and fro, so that few lines cross. */
function order(columns: Item[][]) {
  const number = (column: Item[]) => column.forEach((item, i) => (item.y = i / column.length));
  columns.forEach(number);
  for (let sweep = 0; sweep <= 16; sweep++) { // the last one follows the clients, so that a tree has no crossings
    const side = sweep % 2 === 0 ? 'left' : 'right';
    for (const column of side === 'left' ? columns : columns.toReversed()) {
      const middle = new Map(column.map((item) => [item, mean(item[side].map((n) => n.y)) ?? item.y]));
      column.sort((a, b) => middle.get(a)! - middle.get(b)!);
      number(column);
    }
  }
}

const mean = (list: number[]) => (list.length ? list.reduce((a, b) => a + b, 0) / list.length : undefined);

/** coordinates puts every item as near to the middle of its neighbours as the order allows. */
function coordinates(columns: Item[][], chains: Map<string, Item[]>): Drawing {
  for (const column of columns) settle(column, column.map(() => 0));
  for (let sweep = 0; sweep < 12; sweep++) {
    const side = sweep % 2 === 0 ? 'left' : 'right';
    for (const column of side === 'left' ? columns : columns.toReversed()) {
      const near = (i: Item) => (i[side].length ? i[side] : sweep < 10 ? i.left.concat(i.right) : []);
      settle(column, column.map((i) => (mean(near(i).map((n) => n.y + n.h / 2)) ?? i.y + i.h / 2) - i.h / 2));
    }
  }
  const top = Math.min(...columns.flat().map((i) => i.y));
  const drawing: Drawing = { at: new Map(), bends: new Map(), w: 0, h: 0 };
  const passes = new Map<Item, Point[]>();
  let x = 0;
  for (const column of columns) {
    const w = Math.max(...column.map((i) => i.w));
    for (const i of column) {
      i.y -= top;
      if (i.lineOf === undefined) drawing.at.set(i.id, { x: x + (w - i.w) / 2, y: i.y });
      else passes.set(i, [{ x, y: i.y + i.h / 2 }, { x: x + w, y: i.y + i.h / 2 }]);
      drawing.h = Math.max(drawing.h, i.y + i.h);
    }
    drawing.w = x + w;
    x += w + Math.min(gapMax, gapX + gapPerLine * Math.max(0, column.flatMap((i) => i.right).length - 1));
  }
  for (const [key, chain] of chains) {
    const leftward = chain.length > 1 && passes.get(chain[0])![0].x > passes.get(chain[1])![0].x;
    drawing.bends.set(key, chain.flatMap((i) => (leftward ? passes.get(i)!.toReversed() : passes.get(i)!)));
  }
  return drawing;
}

/**
 * settle gives the items of a column the places that are nearest to those wanted, in their order and without
 * overlap: isotonic regression by pooling neighbours that are too near.
 */
function settle(column: Item[], wanted: number[]) {
  const pools: { sum: number; n: number; items: { item: Item; offset: number }[] }[] = [];
  let offset = 0;
  column.forEach((item, i) => {
    let pool = { sum: wanted[i] - offset, n: 1, items: [{ item, offset }] };
    while (pools.length && pools[pools.length - 1].sum / pools[pools.length - 1].n > pool.sum / pool.n) {
      const before = pools.pop()!;
      pool = { sum: before.sum + pool.sum, n: before.n + pool.n, items: before.items.concat(pool.items) };
    }
    pools.push(pool);
    offset += item.h + (item.lineOf !== undefined && column[i + 1]?.lineOf !== undefined ? 2 : gapY);
  });
  for (const pool of pools) for (const { item, offset } of pool.items) item.y = pool.sum / pool.n + offset;
}
