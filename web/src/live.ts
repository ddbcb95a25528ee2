// What the daemon says, kept up to date while somebody looks.

import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { get, oldestReport, renewReports, type Alert, type Graph, type Status } from './api';
import { edgeID, withoutAcknowledged } from './model';
import { learnNames } from './text';

export interface Live {
  graph: Graph;
  status: Status;
  alerts: Alert[];
  at: number; // when it was asked for
  reported: number; // no report of another node is older
  until?: number; // the time of an earlier graph
}

const restMin = 1000; // between two looks, in milliseconds
const restMax = 2000; // without any event
const reportAge = 60_000; // that is accepted after an action of the user

/** deniedFor is how long a connection counts as denied just now, in milliseconds. */
export const deniedFor = 60_000;

interface FlowEvent {
  time: string;
  client: string;
  server: string;
  protocol: string;
  port: number;
  verdict: string;
}

/**
 * useLive asks once at the start, after each event of the daemon's stream of flows, and every few seconds; never
 * more often than the daemon answers well. Hidden pages ask nothing: a browser has few connections to one host.
 */
export function useLive() {
  const [live, setLive] = useState<Live>();
  const [error, setError] = useState<string>();
  const denied = useRef(new Map<string, number>());
  const wake = useRef(() => {});

  useEffect(() => {
    let stream: EventSource | undefined;
    let timer = 0;
    let next = Infinity; // when the timer is due
    let busy = false;
    let gone = false;
    let rest = restMax; // that is wanted after the look that is under way
    let ended = 0; // the last look
    let took = 0;

    const look = async () => {
      clearTimeout(timer);
      next = Infinity;
      if (busy || gone || document.hidden) return;
      busy = true;
      rest = restMax;
      const asked = Date.now();
      const began = performance.now(); // a jump of the clock must not count as a slow answer
      const reported = oldestReport();
      try {
        const [observed, status, alerts] = await Promise.all([get<Graph>('graph'), get<Status>('status'), get<Alert[]>('alerts')]);
        if (gone) return;
        learnNames(observed.nodes, status);
        const graph = withoutAcknowledged(observed);
        for (const a of alerts) { // the stream has only the flows of one node, but alerts are shared
          for (const e of a.details?.edges ?? []) {
            const id = edgeID({ ...e, client: e.client ?? a.client.service } as never);
            if (e.verdict === 'deny' && !e.passed) denied.current.set(id, Math.max(denied.current.get(id) ?? 0, Date.parse(e.last)));
          }
        }
        for (const [id, at] of denied.current) if (asked - at > deniedFor) denied.current.delete(id);
        setLive({ graph, status, alerts, at: asked, reported });
        setError(undefined);
      } catch (e) {
        if (!gone) setError(e instanceof Error ? e.message : String(e));
      }
      busy = false;
      ended = Date.now();
      took = performance.now() - began;
      within(rest);
    };
    /** within has the next look come so long after the last one, or earlier if that is planned. */
    const within = (ms: number) => {
      rest = Math.min(rest, ms);
      const at = ms === 0 ? 0 : ended + Math.max(ms, 3 * took);
      if (busy || gone || at >= next) return;
      clearTimeout(timer);
      next = at;
      timer = window.setTimeout(look, Math.max(0, at - Date.now()));
    };
    const event = (m: MessageEvent<string>) => {
      const f = JSON.parse(m.data) as FlowEvent;
      if (f.verdict === 'deny') denied.current.set(edgeID(f as never), Date.parse(f.time));
      within(restMin);
    };
    const acted = () => renewReports(reportAge);
    const connect = () => {
      stream?.close();
      stream = undefined;
      if (document.hidden) return;
      acted();
      stream = new EventSource('v1/flows?follow=true&limit=200'); // it connects again by itself
      stream.addEventListener('item', event);
      stream.onopen = () => within(restMin);
      void look();
    };
    wake.current = () => within(0);
    document.addEventListener('visibilitychange', connect);
    document.addEventListener('click', acted, true);
    connect();
    return () => {
      gone = true;
      clearTimeout(timer);
      stream?.close();
      document.removeEventListener('visibilitychange', connect);
      document.removeEventListener('click', acted, true);
    };
  }, []);

  const deniedNow = (id: string) => Date.now() - (denied.current.get(id) ?? 0) < deniedFor;
  return { live, error, deniedNow, refresh: () => wake.current() };
}

/** usePast returns the record of a time, or why it cannot be read. It returns neither until it has an answer for that very time. */
export function usePast(live: Live | undefined, until: number | undefined): { past?: Live; error?: string } {
  const [asked, setAsked] = useState<number>();
  useEffect(() => {
    const timer = setTimeout(() => setAsked(until), 150); // a slider moves through many times
    return () => clearTimeout(timer);
  }, [until]);
  const { value } = useAnswer(async () => (asked === undefined ? undefined : recorded(asked)), [asked]);
  const answer = value?.at === until ? value : undefined;
  return useMemo(() => {
    if (!live || !answer?.graph) return { error: answer?.error };
    return { past: { ...live, until: answer.at, graph: answer.graph, alerts: live.alerts.filter((a) => Date.parse(a.first) <= answer.at) } };
  }, [live, answer]);
}

const recorded = (at: number): Promise<{ at: number; graph?: Graph; error?: string }> =>
  get<Graph>(`graph?recorded=${new Date(at).toISOString()}`).then(
    (graph) => ({ at, graph }),
    (e: Error) => ({ at, error: e.message }),
  );

/** useAnswer asks the API for something, and again when one of on changes. What was there stays meanwhile. */
export function useAnswer<T>(ask: () => Promise<T>, on: unknown[]): { value?: T; error?: string } {
  const [answer, setAnswer] = useState<{ value?: T; error?: string }>({});
  useEffect(() => {
    let ended = false;
    ask().then(
      (value) => ended || setAnswer({ value }),
      (e: Error) => ended || setAnswer({ error: e.message }),
    );
    return () => {
      ended = true;
    };
  }, on);
  return answer;
}
