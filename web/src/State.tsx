// The one state that a service shows: on its card, in its panel and in lists.

import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { GraphNode, ServiceMode } from './api';
import { stepOf, steps, type Step } from './step';

/** Stages has the daemon's row for each service. */
export const Stages = createContext<ReadonlyMap<string, ServiceMode> | undefined>(undefined);

export function useStepOf(): (n: GraphNode) => Step | undefined {
  const stages = useContext(Stages);
  return (n) => stepOf(n, stages?.get(n.name));
}

export function State({ step, mode }: { step?: Step; mode?: string }) {
  if (!step) return null;
  return (
    <span class={'step ' + step} data-mode={mode} title={steps[step].hint}>
      <span class="dots" aria-hidden="true">{steps[step].sign}</span> <span class="word">{steps[step].word}</span>
    </span>
  );
}

export function ServiceState({ node, explained }: { node: GraphNode; explained?: boolean }) {
  const step = useStepOf()(node);
  return <><State step={step} /> {explained && step && <span class="hint">{steps[step].hint}.</span>}</>;
}
