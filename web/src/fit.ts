// The space that the window has for the map, and the groups that start collapsed so that the map fits it.

import { useEffect, useState } from 'preact/hooks';
import type { Graph } from './api';
import { arrange, linksOf, readable } from './arrange';
import { cardH, cardW } from './cardSize';
import { picture, type Folding } from './model';
import { zoomToFit, type Size } from './pack';
import { loopRoom } from './places';

/**
 * roomIn returns the space for the map in a window, without the header, the footer and the zoom buttons. Panels and
 * bars do not count, so that they move no card. A very small window scrolls.
 */
export function roomIn(w: number, h: number): Size {
  return { w: Math.max(900, w - 38 - loopRoom), h: Math.max(480, h - 170) };
}

export function useRoom(): Size {
  const [room, setRoom] = useState(() => roomIn(innerWidth, innerHeight));
  useEffect(() => {
    let timer = 0;
    const resized = () => {
      clearTimeout(timer);
      timer = window.setTimeout(() => setRoom(roomIn(innerWidth, innerHeight)), 150);
    };
    addEventListener('resize', resized);
    return () => (clearTimeout(timer), removeEventListener('resize', resized));
  }, []);
  return room;
}

/** foldingFor returns the least folding with which the whole graph is readable in room. */
export function foldingFor(graph: Graph, room: Size): Folding {
  const fits = (folding: Folding) => {
    const p = picture(graph, { open: new Map(), folding });
    const area = p.groups.flatMap((g) => g.cards).reduce((sum, c) => sum + cardW(c) * cardH, 0);
    if (area * readable ** 2 > room.w * room.h) return false; // saves the layout of a large graph
    return zoomToFit(arrange(p.groups, linksOf(p), room).outer, room) >= readable;
  };
  return (['none', 'hosts'] as const).find(fits) ?? 'all';
}
