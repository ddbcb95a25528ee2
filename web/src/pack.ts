// Arranges the unconnected parts of the map so that together they have the shape of a window.

import type { Point } from './layout';

export interface Size {
  w: number;
  h: number;
}

const gap = 18;

/** zoomToFit returns the largest zoom at which room shows all of s. */
export const zoomToFit = (s: Size, room: Size) => Math.min(room.w / s.w, room.h / s.h);

/**
 * pack returns the upper left corner of each part, and the size of the whole. From the largest part to the smallest,
 * each goes beside or below a placed one, wherever the whole has to shrink least to fit room.
 */
export function pack(parts: Size[], room: Size): Size & { at: Point[] } {
  const placed: (Point & Size)[] = [];
  const at: Point[] = [];
  let whole: Size = { w: 0, h: 0 };
  for (const [i, part] of [...parts.entries()].sort(([, a], [, b]) => b.w * b.h - a.w * a.h)) {
    const grown = (p: Point) => ({ w: Math.max(whole.w, p.x + part.w), h: Math.max(whole.h, p.y + part.h) });
    const zoom = (p: Point) => zoomToFit(grown(p), room);
    const area = (p: Point) => grown(p).w * grown(p).h;
    const free = (p: Point) => placed.every((q) => p.x >= q.x + q.w + gap || q.x >= p.x + part.w + gap || p.y >= q.y + q.h + gap || q.y >= p.y + part.h + gap);
    const corners = placed.flatMap((q) => [{ x: q.x + q.w + gap, y: q.y }, { x: q.x, y: q.y + q.h + gap }]);
    at[i] = [{ x: 0, y: 0 }, ...corners, { x: 0, y: whole.h + gap }].sort((p, q) => zoom(q) - zoom(p) || area(p) - area(q)).find(free)!;
    whole = grown(at[i]);
    placed.push({ ...at[i], w: part.w, h: part.h });
  }
  return { ...whole, at };
}

/** components splits ids into the sets that pairs connect. */
export function components(ids: string[], pairs: [string, string][]): string[][] {
  const setOf = new Map(ids.map((id) => [id, [id]]));
  for (const [a, b] of pairs) {
    const [kept, merged] = [setOf.get(a)!, setOf.get(b)!];
    if (kept === merged) continue;
    kept.push(...merged);
    for (const id of merged) setOf.set(id, kept);
  }
  return [...new Set(setOf.values())];
}
