// The size of a card, and the badges that fit on it. Text is estimated, with the widest common system font.

import type { Size } from './layout';
import type { Card } from './model';
import { short } from './text';

const cardH = 42;
const flatH = 24; // of a card with one line of text

const padding = 18;
const indent = 14; // for a round end, or the sign of a collapsed group
const nameChar = 10.4;
const amountW: Record<string, number> = { service: 32, namespace: 32 }; // the number of replicas or services
const stateW = 104;
const dotsW = 30;
const hostedW = 140;
const badgeChar = 7;
const badgeExtra = 14; // padding and gap
const moreW = 30; // "+2"
const maxBadgesW = 130;
const maxW = 420;

const badgesW = (services: string[]) => services.reduce((sum, s) => sum + short(s).length * badgeChar + badgeExtra, 0);
const margins = (c: Card) => padding + (c.kind === 'service' ? 0 : indent);
const factsW = (c: Card) => (c.kind === 'host' ? hostedW : c.kind === 'service' || c.kind === 'namespace' ? stateW : 0);
const badged = (c: Card) => (c.kind === 'namespace' || c.kind === 'host' ? [] : c.shared);

/**
 * cardSize depends on no count and no state, so that a card keeps its place while those change. A compact card only has
 * room for the number of its badges. A compact collapsed group has one line of text.
 */
export function cardSize(c: Card, compact: boolean): Size {
  const flat = compact && c.kind === 'namespace';
  const name = c.label.length * nameChar + (amountW[c.kind] ?? 0);
  const facts = factsW(c) + Math.min(badgesW(badged(c)), compact ? moreW : maxBadgesW);
  return { w: Math.ceil(Math.min(maxW, (flat ? name + dotsW : Math.max(name, facts)) + margins(c))), h: flat ? flatH : cardH };
}

/** titleW is the width of a box that shows its whole title and its button. */
export const titleW = (title: string) => Math.min(maxW, title.length * 9.6 + 116);

/** badges splits the shared services of a card of this width into those that fit with their whole name and the rest. */
export function badges(c: Card, width: number): { shown: string[]; more: string[] } {
  const all = badged(c).toSorted((a, b) => short(a).length - short(b).length || (a < b ? -1 : 1));
  let room = width - margins(c) - factsW(c);
  if (badgesW(all) > room) room -= moreW;
  const shown = all.filter((s) => (room -= badgesW([s])) >= 0);
  return { shown, more: all.slice(shown.length) };
}
