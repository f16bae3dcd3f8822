import type { Invocation } from '@limpet/cli-base/line/command';
import { flagOf, optionNames, options } from '@limpet/config';

/* A service's flags, as lists of values and as words of a command line. */

const readerOf = (flag: string) => {
  const name = optionNames.find((one) => flagOf(one) === flag);
  return name === undefined ? undefined : options[name].reader;
};

export const isRepeatable = (flag: string): boolean => readerOf(flag)?.repeatable === true;

/** `--env-file a,b` is the same as `--env-file a --env-file b`. */
export function splitValues(flag: string, values: readonly string[] = []): readonly string[] {
  const isList = isRepeatable(flag) && readerOf(flag)?.separator === undefined;
  return isList ? values.flatMap((value) => value.split(',')) : values;
}

/** The words that set these flags. */
export const wordsOfFlags = (flags: Invocation['flags']): readonly string[] =>
  [...flags].flatMap(([flag, values]) =>
    values.flatMap((value) => {
      const reader = readerOf(flag);
      if (value === '') return reader === undefined || reader.isSwitch ? [flag] : [`${flag}=`];
      return reader?.isSwitch || value.startsWith('-') ? [`${flag}=${value}`] : [flag, value];
    }),
  );
