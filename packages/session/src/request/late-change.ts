let hasWarned = false;

/** Warns once per process, because the same mistake usually affects every request. */
export function warnLateChange(name: string): void {
  if (hasWarned) return;
  hasWarned = true;
  process.emitWarning(
    `session attribute "${name}" was changed after the response had ended: the change is lost; change it before`,
    { code: 'LIMPET_LATE_CHANGE' },
  );
}
