/**
 * Decides which windows may hold a watch. Over HTTP/1.1 a browser opens only six connections to a
 * host, for all its tabs together, and each watch keeps one. So only the most recently used windows
 * get a watch. They agree through a `BroadcastChannel`, because Web Locks need a secure context.
 */

import { useEffect, useRef, useState } from "preact/hooks";

const WATCHES_MAX = 3;

/** A tab's claim to a watch. `sinceMs` is when the tab was last used, or null to withdraw. */
type Claim = { readonly id: number; readonly sinceMs: number | null };

export type WatchSlot = { readonly isMine: boolean; take(): void };

export function useWatchSlot(isWanted: boolean): WatchSlot {
  const [isMine, setIsMine] = useState(true);
  const take = useRef(() => {});
  useEffect(() => {
    if (!isWanted || isMultiplexed()) return;
    const channel = new BroadcastChannel("keva.watches");
    const id = Math.random();
    const newer = new Set<number>();
    let sinceMs = 0;
    const claim = take.current = (): void => {
      sinceMs = Date.now() + id; // The fraction decides between equal times.
      channel.postMessage({ id, sinceMs } satisfies Claim);
      newer.clear();
      setIsMine(true);
    };
    const release = (): void => channel.postMessage({ id, sinceMs: null } satisfies Claim);
    channel.onmessage = ({ data }: MessageEvent<Claim>) => {
      if (data.sinceMs !== null && data.sinceMs > sinceMs) newer.add(data.id);
      else newer.delete(data.id);
      setIsMine(newer.size < WATCHES_MAX);
    };
    claim();
    addEventListener("focus", claim);
    addEventListener("pagehide", release);
    return () => {
      removeEventListener("focus", claim);
      removeEventListener("pagehide", release);
      take.current = () => {};
      release();
      channel.close();
    };
  }, [isWanted]);
  return { isMine: isWanted && isMine, take: () => take.current() };
}

function isMultiplexed(): boolean {
  const [page] = performance.getEntriesByType("navigation") as PerformanceNavigationTiming[];
  return page?.nextHopProtocol === "h2" || page?.nextHopProtocol === "h3";
}
