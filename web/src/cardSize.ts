// The size of a card, and the badges that fit on it. Text is estimated, with the widest common system font.

import type { Card } from './model';
import { short } from './text';

export const cardH = 46;
export const minCardW = 112;

const padding = 22;
const nameChar = 10.7;
const badgeChar = 7;
const badgeExtra = 14; // padding and gap
const stepW = 104;
const moreW = 30; // "+2"

/** cardW depends only on the name, so that a card keeps its place while its state changes. */
export function cardW(c: Card): number {
  const indent = c.kind === 'service' ? 0 : 18; // for a round end, or the sign of a collapsed group
  const least = c.kind === 'service' ? 240 : c.kind === 'namespace' ? 216 : c.kind === 'host' ? 184 : minCardW;
  return Math.round(Math.min(400, Math.max(least, c.label.length * nameChar + padding + indent)));
}

/** badges splits the shared services of a card into those that fit with their whole name and the rest. */
export function badges(c: Card): { shown: string[]; more: string[] } {
  const all = c.shared.toSorted((a, b) => short(a).length - short(b).length || (a < b ? -1 : 1));
  let room = cardW(c) - padding - (c.step ? stepW : 0);
  const width = (s: string) => short(s).length * badgeChar + badgeExtra;
  if (all.reduce((sum, s) => sum + width(s), 0) > room) room -= moreW;
  const shown = all.filter((s) => (room -= width(s)) >= 0);
  return { shown, more: all.slice(shown.length) };
}
