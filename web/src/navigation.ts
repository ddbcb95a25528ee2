import type { File, Preview } from './api';

/** Place is what stands beside the map. It is the address behind #, so that back and reload work. */
export type Place =
  | { at: 'map' | 'modes' | 'review' | 'change' | 'history' | 'lift' }
  | { at: 'alerts'; id?: string }
  | { at: 'service' | 'namespace'; name: string }
  | { at: 'edge'; client: string; server: string };

export interface Actions {
  go: (p: Place, file?: File) => void;
  close: () => void;
  refresh: () => void;
  overlay: (p: Preview | undefined) => void; // a change to be seen on the map
  select: (client: string, server: string) => void;
}

export const readPlace = (): Place => {
  try {
    const p = Object.fromEntries(new URLSearchParams(location.hash.slice(1))) as unknown as Place;
    return p.at ? p : { at: 'map' };
  } catch {
    return { at: 'map' };
  }
};

export const writePlace = (p: Place) => {
  location.hash = p.at === 'map' ? '' : new URLSearchParams(Object.entries(p).filter(([, v]) => v !== undefined) as [string, string][]).toString();
};
