// The shape of a line along its route.

import type { Point } from './layout';

export interface Path {
  d: string;
  tip: string; // the arrowhead
}

const tipLength = 8;
const tipWidth = 4; // on each side of the line
const cornerRadius = 8; // a rounded corner cannot be mistaken for a crossing

const distance = (p: Point, q: Point) => Math.hypot(q.x - p.x, q.y - p.y);
const at = (p: Point) => `${p.x.toFixed(1)} ${p.y.toFixed(1)}`;

/** towards returns the point at this length from p in the direction of q. */
function towards(p: Point, q: Point, length: number): Point {
  const share = length / (distance(p, q) || 1);
  return { x: p.x + (q.x - p.x) * share, y: p.y + (q.y - p.y) * share };
}

export function wirePath(route: Point[]): Path {
  const end = route.at(-1)!;
  const base = towards(end, route.at(-2)!, tipLength);
  const points = [...route.slice(0, -1), base];
  const corners = points.slice(1, -1).map((corner, i) => {
    const [before, after] = [points[i], points[i + 2]];
    const radius = Math.min(cornerRadius, distance(before, corner) / 2, distance(corner, after) / 2);
    return `L${at(towards(corner, before, radius))}Q${at(corner)} ${at(towards(corner, after, radius))}`;
  });

  const across = { x: ((base.y - end.y) * tipWidth) / tipLength, y: ((end.x - base.x) * tipWidth) / tipLength };
  const side = (sign: number) => at({ x: base.x + sign * across.x, y: base.y + sign * across.y });
  return {
    d: `M${at(points[0])}${corners.join('')}L${at(base)}`,
    tip: `M${at(end)}L${side(1)}L${side(-1)}z`,
  };
}
