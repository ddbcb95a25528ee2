// Routes lines around cards. The layered drawing leaves room for most lines; this is for the others.

import type { Point } from './layout';
import type { Place } from './places';

/** margin is the distance that a route keeps from the sides of cards. */
export const margin = 9;
const marginY = 5; // half of the gap between two cards of a column
const bendCost = 40;
const offLaneCost = 1.5; // factor for a vertical step that could touch the arrowheads of other lines

/** Router finds orthogonal routes on a grid whose lines run along the cards. */
export class Router {
  private readonly xs: number[];
  private readonly lanes: Set<number>; // those of xs that are clear of arrowheads
  private readonly ys: number[];
  private readonly blocked: [Uint8Array, Uint8Array]; // the step to the right of a grid point, and the step down
  private readonly known = new Map<string, Point[] | undefined>();

  constructor(private readonly cards: Place[]) {
    const sorted = (values: number[]) => [...new Set(values.map(Math.round))].sort((a, b) => a - b);
    this.lanes = new Set(sorted(cards.map((c) => c.x + c.w + 2 * margin)));
    this.xs = sorted([...this.lanes, ...cards.flatMap((c) => [c.x - margin, c.x + c.w + margin])]);
    this.ys = sorted(cards.flatMap((c) => [c.y - marginY, c.y + c.h / 2, c.y + c.h + marginY]));
    const width = this.xs.length;
    this.blocked = [new Uint8Array(width * this.ys.length), new Uint8Array(width * this.ys.length)];
    for (const c of cards) {
      const [left, top] = this.cell({ x: c.x - margin, y: c.y - marginY });
      const [right, bottom] = this.cell({ x: c.x + c.w + margin, y: c.y + c.h + marginY });
      for (let y = top; y < bottom; y++) {
        if (y > top) this.blocked[0].fill(1, y * width + left, y * width + right);
        this.blocked[1].fill(1, y * width + left + 1, y * width + right);
      }
    }
  }

  private cell = (p: Point) => [this.xs.indexOf(Math.round(p.x)), this.ys.indexOf(Math.round(p.y))];

  /** crosses reports whether any of the points is inside a card. */
  crosses(points: Point[]): boolean {
    return points.some((p) => this.cards.some((c) => p.x > c.x + 1 && p.x < c.x + c.w - 1 && p.y > c.y - 2 && p.y < c.y + c.h + 2));
  }

  /** route returns the corners of a route between two points, each at the margin beside the middle of a card. */
  route(from: Point, to: Point): Point[] | undefined {
    const key = [from.x, from.y, to.x, to.y].join();
    if (!this.known.has(key)) this.known.set(key, this.search(from, to));
    return this.known.get(key);
  }

  /** search is A*. A state is a grid point and the axis on which it was reached. */
  private search(from: Point, to: Point): Point[] | undefined {
    const width = this.xs.length;
    const [start, goal] = [from, to].map(this.cell).map(([x, y]) => y * width + x);
    const at = (i: number) => ({ x: this.xs[i % width], y: this.ys[Math.floor(i / width)] });
    const distance = (a: Point, b: Point) => Math.abs(a.x - b.x) + Math.abs(a.y - b.y);
    const best = new Map([[2 * start, { cost: 0, before: -1 }]]);
    const open = [{ state: 2 * start, estimate: 0 }]; // by descending estimate
    for (let top = open.pop(); top; top = open.pop()) {
      const i = top.state >> 1;
      if (i === goal) {
        const points: Point[] = [];
        for (let s = top.state; s >= 0; s = best.get(s)!.before) points.unshift(at(s >> 1));
        return points.filter((_, k) => k === 0 || k === points.length - 1 || (points[k - 1].x !== points[k + 1].x && points[k - 1].y !== points[k + 1].y));
      }
      for (const [next, axis] of [[i + 1, 0], [i - 1, 0], [i + width, 1], [i - width, 1]]) {
        const outside = next < 0 || next >= width * this.ys.length || (axis === 0 && Math.floor(next / width) !== Math.floor(i / width));
        if (outside || this.blocked[axis][Math.min(i, next)]) continue;
        const state = 2 * next + axis;
        const step = distance(at(i), at(next)) * (axis === 1 && !this.lanes.has(at(i).x) ? offLaneCost : 1);
        const cost = best.get(top.state)!.cost + step + ((top.state & 1) === axis ? 0 : bendCost);
        if (cost >= (best.get(state)?.cost ?? Infinity)) continue;
        best.set(state, { cost, before: top.state });
        const estimate = cost + distance(at(next), to);
        open.splice(open.findLastIndex((o) => o.estimate >= estimate) + 1, 0, { state, estimate });
      }
    }
    return undefined;
  }
}
