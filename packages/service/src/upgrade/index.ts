/* `limpet upgrade`. */

export { beginUpgrade } from './choose-services.ts';
export { stepFlag } from './upgrade-steps.ts';
