// The shape of a line between two cards.

import { between, type Point } from './layout';
import type { Place, Scene } from './places';
import { margin } from './route';

export interface Path {
  d: string;
  tip: string; // the arrowhead
  middle: Point;
  detour?: boolean; // it was routed around cards
  points: Point[]; // along the line, a few pixels apart; only if it was checked against the cards
}

type Curve = [Point, Point, Point, Point]; // cubic Bézier

/**
 * wirePath leads from one card's side to another's, through the gaps that the layout left for it. With avoid, a line
 * that would cross a card is routed around instead.
 */
export function wirePath(scene: Scene, from: string, to: string, avoid: boolean): Path {
  const [a, b] = [scene.cards.get(from)!, scene.cards.get(to)!];
  const forward = a.x + a.w <= b.x;
  const backward = b.x + b.w <= a.x;
  const direct = forward || backward ? undefined : vertical(scene, a, b);
  if (direct) return direct;

  const port = scene.ports.get(between(from, to))!;
  const start = { x: backward ? a.x : a.x + a.w, y: a.y + a.h / 2 + port.from };
  const into = { x: forward ? b.x : b.x + b.w, y: b.y + b.h / 2 + port.to };
  const end = { x: into.x + (forward ? -margin : margin), y: into.y }; // where the arrowhead begins
  const through = (p: string, q: string) => scene.bends.get(between(p, q)) ?? [];
  const [home, away] = [scene.groupOf.get(from)!, scene.groupOf.get(to)!];
  const bends = home === away ? through(from, to) : forward ? [...through(from, ''), ...through(home, away), ...through('', to)] : [];
  const out = Math.max(start.x, end.x) + 30;
  let curves: Curve[] = forward || backward ? smooth([start, ...bends, end]) : [[start, { x: out, y: start.y }, { x: out, y: end.y }, end]];
  let points = avoid ? curves.flatMap(sample) : [];
  const detour = avoid && scene.router().crosses(points);
  if (detour) {
    const corners = scene.router().route({ x: start.x + (backward ? -margin : margin), y: start.y - port.from }, { x: end.x, y: end.y - port.to });
    if (corners) {
      start.y -= port.from; // routes begin and end at the middle of a side
      into.y -= port.to;
      points = (curves = rounded([start, ...corners])).flatMap(sample);
    }
  }
  return {
    d: `M${start.x} ${start.y}` + curves.map(([, ...rest]) => 'C' + rest.map((p) => `${p.x} ${p.y}`).join(' ')).join(''),
    tip: `M${into.x} ${into.y}l${forward ? -margin : margin} -4.5v9z`,
    middle: avoid ? points[points.length >> 1] : pointAt(curves[(curves.length - 1) >> 1], 0.5),
    points,
    detour,
  };
}

/** vertical returns a straight line to the card above or below, unless another card is in the way. */
function vertical(scene: Scene, a: Place, b: Place): Path | undefined {
  const [left, right] = [Math.max(a.x, b.x), Math.min(a.x + a.w, b.x + b.w)];
  const [down, start, end] = a.y < b.y ? [1, a.y + a.h, b.y] : [-1, a.y, b.y + b.h];
  const x = (left + right) / 2 + down * margin; // apart from a line in the other direction
  const inWay = (c: Place) => c.x <= x && x <= c.x + c.w && (c.y - a.y) * (c.y - b.y) < 0;
  const cramped = right - left < 8 * margin || Math.abs(end - start) < 2 * margin;
  if (cramped || [...scene.cards.values()].some(inWay)) return undefined;

  const [p, q] = [{ x, y: start }, { x, y: end - down * margin }];
  return {
    d: `M${x} ${p.y}V${q.y}`,
    tip: `M${x} ${end}l-4.5 ${-down * margin}h9z`,
    middle: { x: x + 1.6 * down * margin, y: (start + end) / 2 }, // a sign on the line would hide a short arrow
    points: sample([p, p, q, q]),
  };
}

/** smooth connects points with curves that are level at both ends. */
const smooth = (points: Point[]): Curve[] =>
  points.slice(1).map((q, i) => {
    const p = points[i];
    const x = (p.x + q.x) / 2;
    return [p, { x, y: p.y }, { x, y: q.y }, q];
  });

/** rounded connects points with straight lines and rounds the corners. */
function rounded(corners: Point[]): Curve[] {
  const near = (p: Point, q: Point) => {
    const share = Math.min(0.5, margin / (Math.hypot(q.x - p.x, q.y - p.y) || 1));
    return { x: p.x + (q.x - p.x) * share, y: p.y + (q.y - p.y) * share };
  };
  const curves: Curve[] = [];
  let at = corners[0];
  corners.slice(1).forEach((corner, i) => {
    const next = corners.at(i + 2);
    const [before, after] = next ? [near(corner, corners[i]), near(corner, next)] : [corner, corner];
    curves.push([at, at, before, before]);
    if (next) curves.push([before, corner, corner, after]);
    at = after;
  });
  return curves;
}

function pointAt([a, b, c, d]: Curve, t: number): Point {
  const u = 1 - t;
  const mix = (axis: 'x' | 'y') => u * u * u * a[axis] + 3 * u * u * t * b[axis] + 3 * u * t * t * c[axis] + t * t * t * d[axis];
  return { x: mix('x'), y: mix('y') };
}

function sample(curve: Curve): Point[] {
  const length = curve.slice(1).reduce((sum, p, i) => sum + Math.hypot(p.x - curve[i].x, p.y - curve[i].y), 0);
  const n = Math.ceil(length / 8) + 1;
  return Array.from({ length: n }, (_, i) => pointAt(curve, (i + 1) / n));
}
