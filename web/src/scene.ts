// Keeps the layout up to date with the picture. A layout takes time, so the map shows the previous one meanwhile.

import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { Graph } from './api';
import { arrange, maxLines, startsCollapsed, variants, type Arrangement } from './arrange';
import { outline, type Scene, type Size } from './layout';
import { useAnswer } from './live';
import type { Picture } from './model';
import { engine } from './worker';

export interface Drawing {
  picture: Picture;
  scene: Scene; // has a place for everything in picture, except for its overlay
  busy: boolean; // a newer picture is being arranged
  canShowAll: boolean;
}

/** useCollapsed decides again only for a graph of another size, so that groups do not collapse and open with every job. */
export function useCollapsed(graph: Graph | undefined, room: Size): boolean | undefined {
  const magnitude = graph && Math.floor(2 * Math.log2(graph.nodes.length));
  // If the layout fails, useDrawing reports it.
  return useAnswer(async () => graph && startsCollapsed(engine, graph, room).catch(() => true), [magnitude, room]).value;
}

const retryAfter = 5000; // milliseconds

/** useDrawing arranges the picture again only when its cards or lines change, not their counts or states. */
export function useDrawing(wanted: Picture | undefined, room: Size, allLines: boolean): { drawing?: Drawing; error?: string } {
  const request = useMemo(() => {
    if (!wanted) return undefined;
    const pictures = variants(wanted, allLines);
    const outlines = pictures.map(outline);
    const view = JSON.stringify([room, allLines, wanted.boxes.map((g) => g.id).sort()]);
    return { pictures, outlines, view, key: view + JSON.stringify(outlines) };
  }, [wanted, room, allLines]);
  const [done, setDone] = useState<Arrangement & { view: string; key: string; picture: Picture }>();
  const [error, setError] = useState<string>();
  const [running, setRunning] = useState(false);

  // One layout runs at a time. Pictures that come and go meanwhile are skipped.
  useEffect(() => {
    if (!request || running || request.key === done?.key) return;
    const { pictures, outlines, view, key } = request;
    setRunning(true);
    arrange(engine, outlines, room, done?.view === view ? done : undefined).then(
      (result) => {
        setDone({ ...result, view, key, picture: pictures[result.variant] });
        setError(undefined);
        setRunning(false);
      },
      (e: Error) => {
        setError(`The map could not be arranged: ${e.message}`);
        setTimeout(() => setRunning(false), retryAfter);
      },
    );
  }, [request?.key, running, done]);

  // While the next layout runs, the map keeps the newest picture that matches the previous one.
  const shown = useRef<{ scene: Scene; picture: Picture } | undefined>(undefined);
  if (!request || !done) return { error };
  const busy = request.key !== done.key;
  if (!busy) shown.current = { scene: done.scene, picture: request.pictures[done.variant] };
  else if (shown.current?.scene !== done.scene) shown.current = done;
  const { scene, picture } = shown.current;
  return { drawing: { scene, picture, busy, canShowAll: picture.lines.length + picture.omitted <= maxLines }, error: busy ? error : undefined };
}
