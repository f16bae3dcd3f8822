import { writeLog } from '@limpet/transport';
import pino from 'pino';

/** The balancer's own log. It must never contain a cookie, a session id or bytes of a request. */
export type Logger = Pick<pino.Logger, 'debug' | 'warn' | 'error'>;

/** Control characters that JSON leaves as they are: DEL, and C1, of which \x9b begins a command of a terminal. */
const controls = /[\x7f-\x9f\u2028\u2029]/g;
const escapeControl = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;

export const escapeControls = (line: string): string => line.replace(controls, escapeControl);

/** Logs only the standard fields: parsers attach their input to errors, and it may contain a cookie. */
const describeError = ({ name, code, message, stack }: NodeJS.ErrnoException) => ({ name, code, message, stack });

/** Writes synchronously, so that an exit loses no line unless the disk is full. Control characters are escaped. */
export const createLog = (fd = 1): Logger & Pick<pino.Logger, 'level'> =>
  pino(
    {
      ...{ base: null, level: 'warn', timestamp: pino.stdTimeFunctions.isoTime },
      formatters: { level: (level) => ({ level }) },
      serializers: { err: describeError },
      hooks: { streamWrite: escapeControls },
    },
    { write: (line: string) => writeLog(fd, line) },
  );
