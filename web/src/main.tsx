import { render } from 'preact';
import { useCallback, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { get, renewReports, type Edge, type File, type Preview, type ServiceMode } from './api';
import { AlertsPanel, incidents, waits } from './Alerts';
import { ClusterBars } from './Cluster';
import { mapOf } from './denials';
import { EdgePanel } from './Edge';
import { EditorPanel, read } from './Editor';
import { useRoom } from './room';
import { Footer } from './Footer';
import { Header } from './Header';
import { useAnswer, useLive, usePast } from './live';
import { ServiceMap, type Mark, type Selection } from './Map';
import { between, edgeID, isNamespace, partOf, stateOf, type Card, type Line } from './model';
import { LiftPanel, ModesPanel } from './Modes';
import { NamespacePanel } from './Namespace';
import { readPlace, writePlace, type Actions, type Place } from './navigation';
import { PendingBar } from './Pending';
import { HistoryPanel } from './History';
import { Looking } from './Panel';
import { PastBar } from './Past';
import { ReviewPanel } from './Review';
import { useCollapsed, useDrawing } from './scene';
import { ServicePanel } from './Service';
import { Stages } from './State';
import { count, show } from './text';
import './style.css';

function App() {
  const { live: present, error, deniedNow, refresh } = useLive();
  const [place, setPlace] = useState(readPlace);
  const [file, setFile] = useState<File>({ name: '', data: '' });
  const [preview, overlay] = useState<Preview>();
  const [pointed, setPointed] = useState<[string, string]>();
  const [open, setOpen] = useState<ReadonlyMap<string, boolean>>(new Map());
  const [focus, setFocus] = useState<string>();
  const [allLines, setAllLines] = useState(false);
  const [off, setOff] = useState<ReadonlySet<Mark>>(new Set());
  const [chosen, setUntil] = useState<number>();
  const until = preview ? undefined : chosen; // a preview is of now
  const { past, error: pastError } = usePast(present, until);
  const live = past ?? present;

  useEffect(() => {
    const follow = () => (setPlace(readPlace()), setPointed(undefined));
    addEventListener('hashchange', follow);
    return () => removeEventListener('hashchange', follow);
  }, []);
  const actions: Actions = useMemo(() => {
    const go = (p: Place, f?: File) => {
      if (f) setFile(f);
      writePlace(p);
    };
    return { go, close: () => go({ at: 'map' }), refresh, overlay, select: (client, server) => setPointed([client, server]) };
  }, []);
  useEffect(() => {
    const key = (e: KeyboardEvent) => {
      if (e.key === 'Escape' && !e.defaultPrevented) {
        setFocus(undefined);
        actions.close();
      }
    };
    addEventListener('keydown', key);
    return () => removeEventListener('keydown', key);
  }, []);

  const version = useRef<string | undefined>(undefined); // of the daemon, when the page was opened
  version.current ??= present?.status.version;

  const selected = place.at === 'service' ? place.name : undefined;
  const { value: modes } = useAnswer(() => get<ServiceMode[]>('modes'), [present?.status.generation, present?.status.policies, present?.graph.nodes.map((n) => n.mode).join()]);
  const stages = useMemo(() => (live === present && modes ? new Map(modes.map((m) => [m.service, m])) : undefined), [modes, live === present]);
  const room = useRoom();
  const collapsed = useCollapsed(present?.graph, room);
  const expanded = pointed?.[0] ?? (place.at === 'edge' ? place.client : selected);
  const wanted = useMemo(() => {
    if (!live || collapsed === undefined) return undefined;
    return mapOf(live.graph, { collapsed, focus, selected: expanded, open, stages, changed: preview && [...preview.breaks, ...preview.opens, ...(preview.denies ?? [])] });
  }, [live?.graph, collapsed, focus, expanded, open, stages, preview]);
  const { drawing, error: layoutError } = useDrawing(wanted, room, allLines);
  const drawnAt = useRef<number | undefined>(undefined); // the time that the drawing shows, unless that is now

  // In a large cluster, opening a namespace collapses the one that was open.
  const onFold = (group: string, to: boolean) => {
    const alone = collapsed && to && isNamespace(group);
    setOpen((o) => new Map([...o].filter(([g]) => !alone || !isNamespace(g))).set(group, to));
    setAllLines(false);
  };
  const onCard = (c: Card) => (c.kind === 'namespace' ? onFold(c.id, true) : actions.go({ at: 'service', name: c.id }));
  useEffect(() => {
    const card = wanted?.cards.find((c) => selected !== undefined && c.id === wanted.cardOf.get(selected));
    if (card?.kind === 'namespace' && isNamespace(card.id)) onFold(card.id, true);
  }, [selected, wanted === undefined]);
  const onLine = useCallback((l: Line) => {
    const { client, server } = l.edges.find((e) => stateOf(e) === l.verdict)!;
    actions.go({ at: 'edge', client, server });
  }, []);

  if (!live || !drawing) {
    const problem = error ?? layoutError;
    return <main class="asking">{problem ? <p role="alert">{problem}</p> : <p>{live ? 'Arranging the map…' : 'Connecting to the daemon…'}</p>}</main>;
  }

  // Until the record of a time has arrived and is arranged, the drawing is that of another time.
  const loading = until !== undefined && !pastError && (!past || (drawing.busy && drawnAt.current !== until));
  if (!drawing.busy) drawnAt.current = live.until;

  const drawn = drawing.picture;
  const lineOf = (client: string, server: string) => between(drawn.cardOf.get(client) ?? '', drawn.cardOf.get(server) ?? '');
  const selection: Selection = {
    card: selected === undefined ? undefined : drawn.cardOf.get(selected),
    line: pointed ? lineOf(...pointed) : place.at === 'edge' ? lineOf(place.client, place.server) : undefined,
  };
  const changes = marksOf(preview);
  const changed = preview ? preview.breaks.length + preview.opens.length : 0;
  const markOf = (l: Line): Mark => {
    const will = l.edges.map((e) => changes?.get(edgeID(e)));
    for (const mark of ['breaks', 'opens', 'alert'] as const) if (will.includes(mark)) return mark;
    return live === present && l.edges.some((e) => deniedNow(edgeID(e))) ? 'now' : l.verdict;
  };
  const legend = [...drawn.lines.flatMap((l) => l.edges.map((e) => markOf(partOf(l, [e])))), ...drawn.cards.flatMap((c) => c.denials.map(stateOf))];
  const onSwitch = (m: Mark) => setOff(new Set(off.has(m) ? [...off].filter((other) => other !== m) : [...off, m]));
  const alerting = incidents(live.alerts.filter(waits));
  const alertsOf = (c: Card) => (c.kind === 'service' || c.kind === 'namespace' ? alerting.filter((a) => drawn.cardOf.get(a.worst.client.service) === c.id).length : 0);
  const node = live.graph.nodes.find((n) => n.name === selected) ?? live.graph.nodes.find((n) => selected !== undefined && drawn.cardOf.get(n.name) === selected);
  const reported = until === undefined && (live.status.cluster?.alive ?? 1) > 1 ? live.reported : undefined;
  const onRenew = () => {
    renewReports(0);
    actions.refresh();
  };

  const page = (
    <div
      class="app"
      onDragOver={(e) => e.preventDefault()}
      onDrop={async (e) => {
        e.preventDefault();
        if (e.dataTransfer?.files.length) actions.go({ at: 'change' }, await read(e.dataTransfer.files));
      }}
    >
      <Header live={live} place={place} focus={focus} onFocus={setFocus} actions={actions} />
      {error && <p class="bar lost" role="alert">No answer: {error}. What you see is from {new Date(live.at).toLocaleTimeString('en-GB')}; trying again.</p>}
      {live.status.version !== version.current && (
        <p class="bar lost" role="alert">bulkheadd now runs version {show(live.status.version)}: <button onClick={() => location.reload()}>Reload the page</button></p>
      )}
      {layoutError && <p class="bar lost" role="alert">{layoutError}</p>}
      {until !== undefined && <PastBar at={until} past={past} loading={loading} error={pastError} onNow={() => setUntil(undefined)} />}
      <ClusterBars live={present!} actions={actions} />
      <PendingBar pending={present!.status.pending} at={present!.at} actions={actions} />
      <main class={loading ? 'loading' : undefined} aria-busy={loading}>
        <ServiceMap
          drawing={drawing}
          room={room}
          selection={selection}
          overview={focus === undefined && !(collapsed && drawn.boxes.length > 0)}
          off={off}
          markOf={markOf}
          alertsOf={alertsOf}
          breaksIn={(c) => (changes ? c.inner.filter((e) => changes.get(edgeID(e)) === 'breaks').length : 0)}
          faded={(l) => changed > 0 && !l.edges.some((e) => changes!.has(edgeID(e)))}
          onCard={onCard}
          onLine={onLine}
          onFold={onFold}
          onNamespace={(name) => actions.go({ at: 'namespace', name })}
          onClear={actions.close}
        >
          {(allLines || drawn.omitted > 0) && (
            <button aria-pressed={allLines} disabled={!drawing.canShowAll && !allLines} onClick={() => setAllLines(!allLines)}>All lines</button>
          )}
          <span class="hint" role="status">
            {drawing.busy ? 'Arranging…' : drawn.omitted > 0 && `${count(drawn.omitted, 'line')} hidden; point at a card to see its peers`}
          </span>
        </ServiceMap>
        {place.at === 'service' && node && <ServicePanel key={node.name} node={node} live={live} actions={actions} focus={focus} onFocus={setFocus} />}
        {place.at === 'edge' && <EdgePanel key={place.client + ' ' + place.server} {...place} line={[...drawn.lines, ...drawn.hidden].find((l) => l.id === selection.line)} live={live} actions={actions} />}
        {place.at === 'modes' && <ModesPanel live={live} actions={actions} />}
        {place.at === 'namespace' && <NamespacePanel key={place.name} name={place.name} live={live} actions={actions} />}
        {place.at === 'lift' && <LiftPanel actions={actions} />}
        {place.at === 'review' && <ReviewPanel live={live} actions={actions} />}
        {place.at === 'alerts' && <AlertsPanel id={place.id} live={live} actions={actions} />}
        {place.at === 'change' && <EditorPanel file={file} generation={present!.status.generation} onEdit={setFile} actions={actions} />}
        {place.at === 'history' && <HistoryPanel live={live} actions={actions} />}
      </main>
      <Footer here={new Set(loading ? [] : legend)} off={off} onSwitch={onSwitch} edges={present!.graph.edges} reported={reported} onRenew={onRenew} until={until} onUntil={setUntil} />
    </div>
  );
  return (
    <Looking.Provider value={live.status.role === 'viewer'}>
      <Stages.Provider value={stages}>{page}</Stages.Provider>
    </Looking.Provider>
  );
}

/** marksOf are the edges that a change breaks, opens, or lets pass only because of a mode. */
function marksOf(p?: Preview): Map<string, Mark> | undefined {
  const as = (mark: Mark, rows: Edge[] = []) => rows.map((r) => [edgeID(r), mark] as const);
  return p && new Map([...as('alert', p.denies), ...as('opens', p.opens), ...as('breaks', p.breaks)]);
}

render(<App />, document.getElementById('app')!);
