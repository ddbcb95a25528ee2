// One namespace: its mode, its services and its generated policies.

import { useState } from 'preact/hooks';
import { type ApplyRequest, type Mode } from './api';
import { Change } from './Change';
import type { Live } from './live';
import { namespaceOf } from './model';
import { commonMode, ModeButtons, ServiceRows } from './Modes';
import type { Actions } from './navigation';
import { Panel, Told } from './Panel';
import { generated } from './Proposal';
import { show, words } from './text';

export function NamespacePanel({ name, live, actions }: { name: string; live: Live; actions: Actions }) {
  const [next, setNext] = useState<Mode>();
  const [error, setError] = useState<string>();
  const services = live.graph.nodes.filter((n) => n.kind === 'service' && !n.hostNetwork && namespaceOf(n.name) === name);
  const labeled = live.status.kubernetes !== undefined;
  const request = (mode: Mode): ApplyRequest => (labeled ? { modeLabels: [{ namespace: name, mode }] } : { mode, services: services.map((n) => n.name) });
  // The daemon generates policies for a stored namespace, which a project is not.
  const stored = live.graph.nodes.every((n) => (namespaceOf(n.name) === name) === n.name.startsWith(`${name}/`));
  const generate = () =>
    generated(`${name}.yaml`, { namespace: name }).then(
      (file) => actions.go({ at: 'change' }, file),
      (e: Error) => setError(e.message),
    );
  return (
    <Panel title={show(name)} kind={words.namespace} onClose={actions.close}>
      <ModeButtons mode={next ?? commonMode(services)} onPick={setNext} />
      <p class="hint">
        {labeled ? 'Sets the label of the Namespace. A service with a mode of its own keeps it.' : `Sets the mode of the services that are in this ${words.namespace} now.`}
      </p>
      {next && labeled && <pre tabIndex={0}>{`kubectl label namespace ${show(name)} \\\n  bulkhead.dev/mode=${next} --overwrite \\\n  --field-manager=bulkhead`}</pre>}
      {next && <Change key={next} request={request(next)} does={`Set ${words.namespace} to ${next}`} confirms={next === 'enforce'} actions={actions} onDone={() => setNext(undefined)} />}
      {stored && <button onClick={generate}>Generate from observed traffic</button>}
      <Told error={error} />
      <ServiceRows services={services} live={live} actions={actions} />
    </Panel>
  );
}
