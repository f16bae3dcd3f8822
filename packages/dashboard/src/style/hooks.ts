import { useEffect, useRef, useState } from 'preact/hooks';

/** The width of an element, as it changes. */
export function useWidth<T extends Element>(initial: number): [{ current: T | null }, number] {
  const element = useRef<T | null>(null);
  const [width, setWidth] = useState(initial);
  useEffect(() => {
    if (element.current === null) return;
    const observer = new ResizeObserver(([entry]) => entry && setWidth(Math.round(entry.contentRect.width)));
    observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return [element, width];
}

export const prefersReducedMotion = (): boolean => matchMedia('(prefers-reduced-motion: reduce)').matches;
