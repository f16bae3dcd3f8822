import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { installed, makeSite, write } from './push-site.ts';

describe('a push', () => {
  test('says which of two copies stays in use if a release that was rolled back has data too', async () => {
    const { at, push, rollBack } = await makeSite();
    await push();
    await push();
    write(at('current/notes.json'), 'newer');
    await rollBack();
    write(at('current/notes.json'), 'older');
    expect(await push()).toContain('The release that serves has its own notes.json');
  });

  test('advises no command that would be refused, also after a forced push', async () => {
    const { at, sh, push, leaveAsTold } = await makeSite();
    await push();
    for (const path of ['package.json', 'app.mjs', 'a\nb']) write(at(`current/${path}`), '{}');
    const refusal = await sh('git commit -q --amend --allow-empty -m b && git push -f production main');
    expect(refusal).toContain('cannot share app.mjs, package.json, which is code');
    expect(refusal).toContain('cannot share a\\u000ab under that name');
    expect(await leaveAsTold(refusal)).toContain(installed);
    expect(readFileSync(at('leave.txt'), 'utf8')).toBe('app.mjs\npackage.json\n');
  });
});
