import type { Request } from 'express';
import type { Summary } from '../bank/ledger.ts';
import type { AmountStyle, TransferHistory } from '../bank/transfer.ts';
import type { LastNode, NodeChange } from './session-location.ts';

export interface Preferences {
  readonly theme: 'auto' | 'light' | 'dark';
  readonly amounts: AmountStyle;
  readonly rows: number;
}

export const defaultPreferences: Preferences = { theme: 'auto', amounts: 'point', rows: 10 };

/** Everything the demo keeps in a session. Each attribute is replaced whole, never changed in place. */
export interface DemoAttributes {
  account?: string;
  summary?: Summary;
  purse?: TransferHistory;
  preferences?: Preferences;
  seen?: LastNode;
  moved?: NodeChange;
  /** How many pages the user has opened. */
  pages?: number;
  /** Does nothing but make the session large. */
  ballast?: string;
  /** `marker` and `counter` are used by `npm run load`. */
  marker?: string;
  counter?: number;
}

type ControlCallback = (error?: unknown) => void;
interface SessionControls {
  regenerate(done: ControlCallback): unknown;
  destroy(done: ControlCallback): unknown;
  save(): Promise<void>;
  rollback(): unknown;
}

/** The session that `session()` put on the request. */
export const sessionOf = (req: Request): DemoAttributes => (req as unknown as { session: DemoAttributes }).session;

export const controlsOf = (req: Request): SessionControls => (req as unknown as { session: SessionControls }).session;

const whenDone = (start: (done: ControlCallback) => unknown): Promise<void> =>
  new Promise((resolve, reject) => {
    start((error) => (error ? reject(error) : resolve()));
  });

/** Starts an empty session with a new id, to prevent session fixation. */
export async function startSession(req: Request): Promise<DemoAttributes> {
  await whenDone((done) => controlsOf(req).regenerate(done));
  return sessionOf(req);
}

/** The session ends on all nodes. */
export const endSession = (req: Request): Promise<void> => whenDone((done) => controlsOf(req).destroy(done));
