// Finds lines that look like one line for a stretch.

import type { Point } from './layout';

const near = 4; // parallel lines that are closer cannot be told apart

/** overlaps counts the stretches that two routes share. Routes have only horizontal and vertical stretches. */
export function overlaps(routes: Point[][]): number {
  const along = (axis: 'x' | 'y', across: 'x' | 'y') => {
    const stretches = routes
      .flatMap((route) => route.slice(1).map((q, i) => ({ route, at: q[across], from: Math.min(route[i][axis], q[axis]), to: Math.max(route[i][axis], q[axis]) })))
      .filter((s) => s.to - s.from > near)
      .sort((a, b) => a.at - b.at);

    let n = 0;
    stretches.forEach((s, i) => {
      for (let j = i + 1; j < stretches.length && stretches[j].at - s.at < near; j++) {
        const t = stretches[j];
        if (s.route !== t.route && Math.min(s.to, t.to) - Math.max(s.from, t.from) > near) n++;
      }
    });
    return n;
  };
  return along('x', 'y') + along('y', 'x');
}
