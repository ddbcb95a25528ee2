// Places the signs of lines where they cover no other line, no other sign and no card.

import type { Place, Point, Scene } from './layout';

export interface Sign extends Point {
  r: number;
}

/** maxLineWidth leaves a gap between the closest lines of a layout. */
export const maxLineWidth = 3;

const radius = 7;
const leastRadius = 4; // fits between the closest lines
const margin = 0.5;
const cardMargin = 4; // for an arrowhead or a badge
const step = 3; // between the places that are tried

const bounds = (p: Point, q: Point): Place => ({ x: Math.min(p.x, q.x), y: Math.min(p.y, q.y), w: Math.abs(p.x - q.x), h: Math.abs(p.y - q.y) });
const grown = (p: Place, by: number): Place => ({ x: p.x - by, y: p.y - by, w: p.w + 2 * by, h: p.h + 2 * by });
const stretches = (route: Point[]) => route.slice(1).map((q, i) => bounds(route[i], q));
const gap = (a: Place, b: Place) => Math.hypot(Math.max(0, a.x - b.x - b.w, b.x - a.x - a.w), Math.max(0, a.y - b.y - b.h, b.y - a.y - a.h));

/** placeSigns returns a sign for each of these lines. A sign shrinks if its line has no place with enough room. */
export function placeSigns(scene: Scene, lines: string[]): Map<string, Sign> {
  const obstacles: { place: Place; line?: string }[] = [
    ...[...scene.cards.values()].map((c) => ({ place: grown(c, cardMargin) })),
    ...[...scene.routes].flatMap(([line, route]) => stretches(route).map((s) => ({ line, place: grown(s, maxLineWidth / 2) }))),
  ];

  const signs = new Map<string, Sign>();
  for (const id of lines.toSorted()) {
    const sign = roomiest(scene.routes.get(id)!, obstacles.filter((o) => o.line !== id).map((o) => o.place));
    sign.r = Math.max(sign.r, leastRadius);
    signs.set(id, sign);
    obstacles.push({ place: grown(bounds(sign, sign), sign.r) });
  }
  return signs;
}

/** roomiest returns the place on a route with the most room. It prefers long stretches, and their middle. */
function roomiest(route: Point[], obstacles: Place[]): Sign {
  let best: Sign = { ...route[0], r: -Infinity };
  for (const s of stretches(route).sort((a, b) => b.w + b.h - a.w - a.h)) {
    const near = obstacles.filter((o) => gap(s, o) < radius + margin);
    const length = s.w + s.h || 1;
    for (let offset = 0; offset <= Math.max(0, length / 2 - radius); offset += step) {
      for (const share of [0.5 - offset / length, 0.5 + offset / length]) {
        const p = { x: s.x + s.w * share, y: s.y + s.h * share };
        const r = Math.min(radius, ...near.map((o) => gap(bounds(p, p), o) - margin));
        if (r === radius) return { ...p, r };
        if (r > best.r) best = { ...p, r };
      }
    }
  }
  return best;
}
