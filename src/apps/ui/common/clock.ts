/** Hooks for the time, and for whether anybody can see the page. */

import { useEffect, useReducer } from "preact/hooks";

/** Returns a counter, and a function that raises it and so renders the component again. */
export function useCounter(): [number, () => void] {
  return useReducer<number, void>((count) => count + 1, 0);
}

export function useIsVisible(): boolean {
  const [, update] = useCounter();
  useEffect(() => {
    document.addEventListener("visibilitychange", update);
    return () => document.removeEventListener("visibilitychange", update);
  }, []);
  return !document.hidden;
}

/** Returns the wall time, which counts during sleep too, and renders again every second. */
export function useNowMs(): number {
  const [, update] = useCounter();
  const isVisible = useIsVisible();
  useEffect(() => {
    if (!isVisible) return;
    const timer = setInterval(update, 1_000);
    return () => clearInterval(timer);
  }, [isVisible]);
  return Date.now();
}

/** Resolves after `ms`, or as soon as the signal aborts. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, signal.aborted ? 0 : ms);
    signal.addEventListener("abort", end);
  });
}
