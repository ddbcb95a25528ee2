// Adds denied calls to a finished layout, so that they move no card and no other line.

import { cardSize, titleW } from './cardSize';
import { titleH, type Place, type Point, type Scene } from './layout';
import type { Picture } from './model';

const cardGap = 30;
const border = 12; // lines may pass this far outside of the scene, in the padding of the map
const maxPoints = 300_000; // of the grid, which is coarser on a large map
const lineGap = 5.5; // between parallel lines
const clearance = 4; // between a line and a card
const corner = 5; // no line ends this close to a corner of its card
const markSize = { w: 90, h: 11 }; // below the left corner of a card
const stub = 10; // the straight end of a line, which fits an arrowhead

// A step on the grid costs 1. Nothing is forbidden, so every line gets a route.
const bendCost = 12;
const crossingCost = 1;
const textCost = 3;
const sharingCost = 500;
const cardCost = 1000;
const haste = 1.3; // overestimates the rest of a route, which shortens the search

/** withOverlay returns a scene that also has places for the cards and lines of the overlay. */
export function withOverlay(base: Scene, p: Picture): Scene {
  const lines = p.lines.filter((l) => l.overlay);
  const cards = p.cards.filter((c) => c.overlay);
  if (!lines.length && !cards.length) return base;
  const scene = { ...base, cards: new Map(base.cards), routes: new Map(base.routes) };
  let at = { x: 0, y: base.h + cardGap };
  for (const c of cards) {
    const size = cardSize(c, base.compact);
    if (at.x > 0 && at.x + size.w > base.w) at = { x: 0, y: scene.h + cardGap };
    scene.cards.set(c.id, { ...at, ...size });
    scene.w = Math.max(scene.w, at.x + size.w);
    scene.h = Math.max(scene.h, at.y + size.h);
    at.x += size.w + cardGap;
  }

  const grid = new Grid(scene);
  for (const g of p.boxes) grid.avoid({ ...scene.boxes.get(g.id)!, w: titleW(g.title), h: titleH });
  for (const { x, y, h } of p.cards.filter((c) => c.denials.length).map((c) => scene.cards.get(c.id)!)) grid.avoid({ x, y: y + h, ...markSize });
  for (const l of lines.sort((a, b) => (a.id < b.id ? -1 : 1))) {
    const route = grid.route(scene.cards.get(l.from)!, scene.cards.get(l.to)!);
    grid.occupy(route);
    scene.routes.set(l.id, route);
  }
  return scene;
}

/** Grid finds routes with A*. A state is twice the index of a point, plus 1 if the route passes it vertically. */
class Grid {
  private step: number;
  private columns: number;
  private costs: Uint16Array; // by state

  constructor(scene: Scene) {
    this.step = Math.max(3, Math.ceil(Math.sqrt((scene.w * scene.h) / maxPoints)));
    this.columns = this.index(scene.w + border) + 1;
    this.costs = new Uint16Array(2 * this.columns * (this.index(scene.h + border) + 1));
    for (const c of scene.cards.values()) this.charge(c, clearance, [cardCost, cardCost]);
    for (const route of scene.routes.values()) this.occupy(route);
  }

  /** avoid keeps routes off a text, unless the detour is long. */
  avoid(text: Place) {
    this.charge(text, 0, [textCost, textCost]);
  }

  /** occupy makes later routes avoid this one. */
  occupy(route: Point[]) {
    route.slice(1).forEach((q, i) => {
      const p = route[i];
      const stretch = { x: Math.min(p.x, q.x), y: Math.min(p.y, q.y), w: Math.abs(p.x - q.x), h: Math.abs(p.y - q.y) };
      this.charge(stretch, lineGap, stretch.w > stretch.h ? [sharingCost, crossingCost] : [crossingCost, sharingCost]);
    });
  }

  /** route returns the start, the corners and the end of a cheap way between two cards. */
  route(from: Place, to: Place): Point[] {
    const [starts, ends] = [this.ports(from), this.ports(to)];
    const spent = new Int32Array(this.costs.length); // 0 for a state that was not reached
    const previous = new Int32Array(this.costs.length);
    const done = new Uint8Array(this.costs.length);
    const queue: number[][] = []; // states by the estimated cost of their route
    let least = 0;
    const reach = (state: number, before: number, cost: number) => {
      const total = cost + this.costs[state];
      if (state < 0 || state >= spent.length || done[state] || (spent[state] && spent[state] <= total)) return;
      spent[state] = total;
      previous[state] = before;
      const { x, y } = this.point(state);
      const rest = Math.max(0, to.x - x, x - to.x - to.w) + Math.max(0, to.y - y, y - to.y - to.h);
      (queue[Math.max(least, total + Math.round((haste * rest) / this.step))] ??= []).push(state);
    };

    for (const state of starts.keys()) reach(state, -1, 1);
    for (;;) {
      while (!queue[least]?.length) least++;
      let state = queue[least].pop()!;
      if (ends.has(state)) {
        const route = [ends.get(state)!];
        for (; previous[state] >= 0; state = previous[state]) if (previous[state] === (state ^ 1)) route.push(this.point(state));
        return [...route, starts.get(state)!].reverse();
      }
      if (done[state]) continue;
      done[state] = 1;

      const [vertical, column] = [state & 1, (state >> 1) % this.columns];
      const stride = vertical ? 2 * this.columns : 2;
      reach(state ^ 1, state, spent[state] + bendCost);
      if (vertical || column > 0) reach(state - stride, state, spent[state] + 1);
      if (vertical || column < this.columns - 1) reach(state + stride, state, spent[state] + 1);
    }
  }

  /** ports returns the points on the sides of a card, by the state in front of each. */
  private ports(c: Place): Map<number, Point> {
    const out = new Map<number, Point>();
    const add = (x: number, y: number, vertical: number, side: Partial<Point>) => {
      const state = 2 * (this.index(y) * this.columns + this.index(x)) + vertical;
      out.set(state, { ...this.point(state), ...side });
    };
    for (let x = c.x + corner; x <= c.x + c.w - corner; x += this.step) {
      add(x, c.y - stub, 1, { y: c.y });
      add(x, c.y + c.h + stub, 1, { y: c.y + c.h });
    }
    for (let y = c.y + corner; y <= c.y + c.h - corner; y += this.step) {
      add(c.x - stub, y, 0, { x: c.x });
      add(c.x + c.w + stub, y, 0, { x: c.x + c.w });
    }
    return out;
  }

  /** charge raises the costs of horizontal and vertical steps in and around a place. */
  private charge(p: Place, margin: number, costs: [number, number]) {
    const first = (at: number) => Math.max(0, Math.ceil((at - margin + border) / this.step));
    const last = (at: number) => (at + margin + border) / this.step;
    for (let row = first(p.y); row <= last(p.y + p.h); row++) {
      for (let column = first(p.x); column <= last(p.x + p.w) && column < this.columns; column++) {
        const state = 2 * (row * this.columns + column);
        costs.forEach((cost, i) => (this.costs[state + i] = Math.max(this.costs[state + i], cost)));
      }
    }
  }

  private index(coordinate: number) {
    return Math.round((coordinate + border) / this.step);
  }

  private point(state: number): Point {
    return { x: ((state >> 1) % this.columns) * this.step - border, y: Math.floor((state >> 1) / this.columns) * this.step - border };
  }
}
