import type { IncomingMessage, ServerResponse } from 'node:http';
import type { ServerOptions } from 'node:https';
import type { PoolPlan } from '@limpet/config';
import { TestCluster, type TestClusterOptions } from './harness.ts';
import { TestUpstream } from './test-upstream.ts';

/** External upstreams and balancers in front of them, all ended together. */
export class PoolRig {
  readonly #clusters: TestCluster[] = [];
  readonly #programs: TestUpstream[] = [];

  async run(
    name: string,
    handler: ((request: IncomingMessage, response: ServerResponse) => void) | null = null,
    tls: ServerOptions | null = null,
  ): Promise<TestUpstream> {
    const program = await new TestUpstream(name, handler, tls).listen();
    this.#programs.push(program);
    return program;
  }

  /** A balancer in front of these pools, and its port. */
  async serve(pools: readonly PoolPlan[], options: TestClusterOptions = {}): Promise<[number, TestCluster]> {
    const cluster = new TestCluster({ nodes: 0, ...options, welcome: { pools, hasNodes: false, ...options.welcome } });
    this.#clusters.push(cluster);
    return [await cluster.start(), cluster];
  }

  async close(): Promise<void> {
    for (const cluster of this.#clusters.splice(0)) await cluster.close();
    for (const program of this.#programs.splice(0)) await program.die();
  }
}
