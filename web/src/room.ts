// The space that the window has for the map.

import { useEffect, useState } from 'preact/hooks';
import type { Size } from './layout';

/**
 * roomIn returns the space for the map in a window, without the header, the footer and the zoom buttons. Panels and
 * bars do not count, so that they move no card. A very small window scrolls.
 */
export function roomIn(w: number, h: number): Size {
  return { w: Math.max(900, w - 38), h: Math.max(480, h - 170) };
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
