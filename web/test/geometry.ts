// What makes a map hard to follow.

import type { Outline, Place, Point, Scene } from '../src/layout';

const near = 4; // parallel lines that are closer look like one

const bounds = (p: Point, q: Point): Place => ({ x: Math.min(p.x, q.x), y: Math.min(p.y, q.y), w: Math.abs(p.x - q.x), h: Math.abs(p.y - q.y) });

/** common returns how far two rectangles overlap on each axis. A gap is negative. */
const common = (a: Place, b: Place) => ({
  x: Math.min(a.x + a.w, b.x + b.w) - Math.max(a.x, b.x),
  y: Math.min(a.y + a.h, b.y + b.h) - Math.max(a.y, b.y),
});

const inset = (p: Place, by: number): Place => ({ x: p.x + by, y: p.y + by, w: p.w - 2 * by, h: p.h - 2 * by });
const touch = (a: Place, b: Place) => common(a, b).x >= 0 && common(a, b).y >= 0;
const within = (a: Place, b: Place) => common(a, b).x >= a.w - 0.1 && common(a, b).y >= a.h - 0.1;

export function faults(o: Outline, scene: Scene): string[] {
  const out: string[] = [];
  const cards = o.cards.map((c) => ({ ...c, ...scene.cards.get(c.id)! }));
  for (const c of cards) {
    if (!within(c, { x: 0, y: 0, w: scene.w, h: scene.h })) out.push(`${c.id} is outside of the map`);
    for (const d of cards) if (c.id < d.id && touch(c, d)) out.push(`${c.id} touches ${d.id}`);
    for (const [id, box] of scene.boxes) if (id === c.box ? !within(c, box) : touch(c, box)) out.push(`${c.id} is misplaced for the box ${id}`);
  }

  const stretches = o.lines.flatMap((l) => {
    const [route, line] = [scene.routes.get(l.id)!, `${l.from} → ${l.to}`];
    const reaches = (p: Point, card: string) => touch(bounds(p, p), inset(scene.cards.get(card)!, -1));
    if (!reaches(route[0], l.from) || !reaches(route.at(-1)!, l.to)) out.push(`${line} misses its cards`);
    return route.slice(1).map((q, i) => ({ line, ...bounds(route[i], q) }));
  });
  for (const s of stretches) {
    if (s.w > 1 && s.h > 1) out.push(`${s.line} is diagonal`);
    for (const c of cards) if (touch(s, inset(c, 1))) out.push(`${s.line} passes under ${c.id}`);
    for (const t of stretches) {
      if (s.line >= t.line) continue;
      const { x, y } = common(s, t);
      if (Math.max(x, y) > near && Math.min(x, y) > -near) out.push(`${s.line} shares a stretch with ${t.line}`);
    }
  }
  return out;
}
