/**
 * The file a balancer process runs: `node <this file>`, with `LIMPET_RUN` set and the listening socket as descriptor 3. The supervisor
 * imports it from here, so that it does not load the balancer and its packages.
 */
export const balancerEntry: URL = new URL('./balancer-main.js', import.meta.url);
