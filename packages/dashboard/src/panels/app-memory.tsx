/** What the app keeps in each process, as in the banner and in `limpet status`. */
export function AppMemory({ lines }: { lines: readonly string[] }) {
  if (lines.length === 0) return null;
  return (
    <section class="card" aria-labelledby="app-memory">
      <h2 id="app-memory">In the memory of each process</h2>
      {lines.map((line) => (
        <p key={line}>{line}</p>
      ))}
    </section>
  );
}
