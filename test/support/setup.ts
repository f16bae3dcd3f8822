import { afterAll, afterEach, aroundEach, beforeEach } from 'vitest';
import { endClustersOf, lastOutputs, withOwnClusters } from './cluster.ts';
import { rememberTimes, stretchTimes } from './failure-times.ts';

// Vitest runs this file before each test file, also in a shared process, where an imported module runs only once.
stretchTimes();
// A concurrent test takes `onTestFinished` from its context, because the imported one belongs to the test that has begun last.
// It calls no `useRealTimes`, which would apply to the tests beside it.
aroundEach((runTest, { task }) => (task.concurrent ? withOwnClusters(runTest) : runTest()));
beforeEach(rememberTimes);
afterEach(({ task }) => {
  const [error] = task.result?.errors ?? [];
  if (error !== undefined)
    for (const output of lastOutputs()) error.message += `\n\nA cluster of this test has printed:\n${output}`;
  endClustersOf('test');
});
afterAll(() => endClustersOf('file'));
