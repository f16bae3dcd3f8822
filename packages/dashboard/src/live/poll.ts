import { useEffect, useState } from 'preact/hooks';
import { type ApiResult, apiGet } from './api.ts';

/** Reads `path` repeatedly while the page is visible. Null until its first response, and without a path. */
export function usePolled<T>(path: string | null, everyMs: number, token?: string): ApiResult<T> | null {
  const [last, setLast] = useState<{ readonly path: string; readonly result: ApiResult<T> } | null>(null);
  useEffect(() => {
    if (path === null) return;
    let isStopped = false;
    let timer = 0;
    const poll = async (): Promise<void> => {
      const result = document.hidden ? null : await apiGet<T>(path, token);
      if (isStopped) return;
      if (result !== null) setLast({ path, result });
      timer = window.setTimeout(poll, everyMs);
    };
    void poll();
    return () => {
      isStopped = true;
      clearTimeout(timer);
    };
  }, [path, token]);
  return last?.path === path ? last.result : null;
}
