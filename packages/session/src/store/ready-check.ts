import type { IncomingMessage } from 'node:http';

/** Marks the connection of a worker's request for `--ready-path`. It is global, because the app may load another copy of this module. */
export const readyCheckMark = Symbol.for('limpet.readyCheck');

/** The session of such a request is not saved, because its worker is not a member yet. */
export const isReadyCheck = (req: IncomingMessage | undefined): boolean =>
  req?.socket != null && readyCheckMark in req.socket;
