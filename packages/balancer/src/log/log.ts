import { writeLog } from '@limpet/transport';
import pino from 'pino';

/** The balancer's own log, into its output file. Never a cookie, an id of a session or a request's bytes. */
export type Logger = Pick<pino.Logger, 'debug' | 'warn' | 'error'>;

/** Control characters that JSON leaves as they are: DEL, and C1, of which \x9b begins a command of a terminal. */
const controls = /[\x7f-\x9f\u2028\u2029]/g;
const escapeControl = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;

export const escapeControls = (line: string): string => line.replace(controls, escapeControl);

/** Of an error only what Node itself says: parsers hang the bytes they were reading on theirs, and a cookie may be among them. */
const describeError = ({ name, code, message, stack }: NodeJS.ErrnoException) => ({ name, code, message, stack });

/** A log on standard output, written at once so that nothing is lost at an exit but what the disk has no room for. No line holds a control character. */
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
