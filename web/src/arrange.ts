// Chooses what to draw, and in which style, so that the map is readable in the window.

import type { Graph } from './api';
import { mapOf } from './denials';
import { layOut, outline, type Engine, type Outline, type Scene, type Size, type Style } from './layout';
import { troubled, type Line, type Picture } from './model';
import { overlaps } from './overlap';

/** readable is the zoom at which names have 12 pixels. */
export const readable = 0.8;

/** maxLines limits the time of a layout to a few seconds. */
export const maxLines = 400;

const manyLines = 120; // above this, only the fastest style is tried
const hopeless = 0.45; // no compact style fits if the roomy ones need less zoom than this
const seeds = 8;
const fewServices = 15; // are always shown
const manyServices = 40; // are never all shown at first

const roomy: Style[] = [
  { direction: 'RIGHT', placement: 'NETWORK_SIMPLEX' },
  { direction: 'DOWN', placement: 'NETWORK_SIMPLEX' },
];
const compact: Style[] = [
  { direction: 'DOWN', placement: 'NETWORK_SIMPLEX', compact: true },
  { direction: 'DOWN', placement: 'SIMPLE', compact: true },
  { direction: 'RIGHT', placement: 'NETWORK_SIMPLEX', compact: true },
];
const fastest: Style = { direction: 'RIGHT', placement: 'BRANDES_KOEPF' };

export const zoomToFit = (content: Size, room: Size) => Math.min(room.w / content.w, room.h / content.h);

/** only hides the other lines of a picture. */
function only(p: Picture, lines: Line[]): Picture {
  const drawn = new Set(lines);
  const omitted = p.lines.filter((l) => !drawn.has(l));
  return { ...p, lines, hidden: [...p.hidden, ...omitted], omitted: omitted.length };
}

/**
 * variants returns the ways to draw a picture, the preferred one first. Lines between two collapsed groups are hidden
 * while another group is open, or if they do not fit. Lines that need attention are hidden last.
 */
export function variants(p: Picture, allLines: boolean): Picture[] {
  const collapsed = new Set(p.cards.filter((c) => c.kind === 'namespace').map((c) => c.id));
  const urgent = (l: Line) => l.previewed || troubled(l.verdict);
  const near = only(p, p.lines.filter((l) => urgent(l) || !collapsed.has(l.from) || !collapsed.has(l.to)));
  if (near.lines.length > maxLines) {
    const first = p.lines.filter(urgent).sort((a, b) => Number(b.previewed) - Number(a.previewed) || (a.id < b.id ? -1 : 1));
    return [only(p, first.slice(0, maxLines))];
  }

  if (allLines && p.lines.length <= maxLines) return [p];
  return near.omitted === 0 || p.boxes.length > 0 || p.lines.length > manyLines ? [near] : [p, near];
}

export interface Arrangement {
  variant: number;
  style: Style;
  scene: Scene;
  zoom: number; // at which it fits the room
  shared: number; // stretches that two lines share
}

/**
 * arrange returns the first variant that is readable in room, or else the last one. It keeps the choices of before, an
 * arrangement of the same view, while they still serve, so that a new line changes the map as little as possible.
 */
export async function arrange(engine: Engine, outlines: Outline[], room: Size, before?: Arrangement): Promise<Arrangement> {
  const attempt = async (variant: number, style: Style): Promise<Arrangement> => {
    // If ELK fails in one style, its default style is better than no map.
    const scene = await layOut(engine, outlines[variant], room, style).catch(() => layOut(engine, outlines[variant], room, fastest));
    return { variant, style, scene, zoom: zoomToFit(scene, room), shared: overlaps([...scene.routes.values()]) };
  };
  const larger = (a: Arrangement, b: Arrangement) => (b.zoom > a.zoom ? b : a);

  // In about one layout of ten, ELK lets two lines share a stretch between two layers. Another seed reorders the layers.
  const untangled = async (a: Arrangement) => {
    for (let seed = 2; seed <= seeds && a.shared > 0; seed++) {
      const other = await attempt(a.variant, { ...a.style, seed });
      if (other.shared < a.shared) a = other;
    }
    return a;
  };

  // best returns a readable arrangement of a variant, or else the largest.
  const best = async (variant: number) => {
    if (outlines[variant].lines.length > manyLines) return attempt(variant, fastest);
    const checked = (a: Arrangement) => (a.zoom >= readable ? untangled(a) : a);
    let found = await checked(larger(await attempt(variant, roomy[0]), await attempt(variant, roomy[1])));
    for (const style of compact) {
      if (found.zoom >= readable || found.zoom < hopeless) break;
      found = larger(found, await checked(await attempt(variant, style)));
    }
    return found;
  };

  if (before && before.variant < outlines.length && outlines[before.variant].lines.length <= manyLines) {
    const same = await untangled(await attempt(before.variant, before.style));
    if (same.zoom >= readable) return same;
  }
  for (let variant = 0; ; variant++) {
    const found = await best(variant);
    if (found.zoom >= readable || variant === outlines.length - 1) return untangled(found);
  }
}

/** startsCollapsed reports whether the first view is the graph of namespaces, because the services do not fit room. */
export async function startsCollapsed(engine: Engine, graph: Graph, room: Size): Promise<boolean> {
  const services = graph.nodes.filter((n) => n.kind === 'service' && !n.hostNetwork).length;
  if (services <= fewServices || services > manyServices) return services > manyServices;
  const all = outline(mapOf(graph, { open: new Map() }));
  return all.lines.length > manyLines || (await arrange(engine, [all], room)).zoom < readable;
}
