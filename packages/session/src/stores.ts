export { assertStore, openRepository } from './open-repository.ts';
export { SealedEngine } from './sealed/sealed-engine.ts';
