/** Sends a POST, and repeats it with the same Idempotency-Key until its outcome is known. See docs/guarantees.md in Limpet's package. */
export async function order(url, body, attempts = 10) {
  const key = crypto.randomUUID();
  for (let attempt = 1; attempt <= attempts; attempt += 1) {
    const response = await fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': `"${key}"` },
      body: JSON.stringify(body),
    }).catch(() => null);
    const outcome = response?.headers.get('limpet-outcome');
    if (response && !['not-executed', 'unknown', 'running'].includes(outcome)) return response;
    if (response?.status === 422) return response;
    await new Promise((done) => setTimeout(done, 200 * attempt));
  }
  throw new Error('no response');
}
