import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { load, type Replacement, type SiteName, sites } from './builds.test-suite.ts';
import { type Build, type Program, programs, runProgram } from './copies-programs.test-suite.ts';

/** If no value is a tree, each request decodes its values, and encodes them to find its changes. */
const withoutTrees: Replacement = ['tree.ts', 'depth > depthMax', 'true'];

const numRuns = Number(process.env['LIMPET_FUZZ_CASES'] ?? 400);
/** A mutant's run ends at the first difference. */
const mutantRunsMax = 5_000;
const run = (site: SiteName, build: Build, program: Program): Promise<string[]> =>
  runProgram((values) => sites[site](build, values), program);

let reference: Build;
beforeAll(async () => {
  // The programs store values that are refused, and each refusal warns.
  vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  reference = await load(withoutTrees);
});
afterAll(() => vi.restoreAllMocks());

describe('copies and snapshots', () => {
  test.each(Object.keys(sites) as SiteName[])('show and commit what decoding and encoding do, in %s', async (site) => {
    const build = await load();
    const agrees = async (program: Program): Promise<void> => {
      expect(await run(site, build, program)).toEqual(await run(site, reference, program));
    };
    await fc.assert(fc.property(programs, agrees), { numRuns });
  });
});

const compared = (text: string, by = 'false'): Replacement => ['tree.ts', text, by];

const mutants: readonly (readonly [fault: string, replacement: Replacement, site?: SiteName])[] = [
  ['overlooks that the attribute is another object', compared('value !== parts[0]')],
  ["overlooks a Date's time", compared('Object.is(timeOf(date), this.#parts[begin])', 'true')],
  ["overlooks a Date's class", compared('Object.getPrototypeOf(date) === datePrototype', 'true')],
  ["overlooks an array's class", compared('Object.getPrototypeOf(array) !== Array.prototype')],
  ["overlooks an array's length", compared('array.length !== size')],
  ["overlooks an array's holes and named properties", compared('!isDense(array)')],
  ["overlooks an array's elements", compared('!Object.is(array[index], parts[begin + index])')],
  ["overlooks an object's class", compared('Object.getPrototypeOf(object) !== Object.prototype')],
  ['overlooks symbols', compared('hasSymbols(object)')],
  ["overlooks an object's keys", compared('if (key !== parts[at++] || !Object.is((', 'if (++at < 0 || !Object.is((')],
  [
    'overlooks the keys of an object with ids',
    compared('key !== parts[at++] || !Object.is(object[key]', '++at < 0 || !Object.is(object[key]'),
  ],
  ['overlooks the values of an object with ids', compared('!Object.is(object[key], parts[at++])', '++at < 0')],
  ["overlooks an object's values", compared('!Object.is((object as Fields)[key], parts[at++])', '++at < 0')],
  [
    'takes -0 for 0',
    compared(
      '!Object.is((object as Fields)[key], parts[at++])',
      '!Object.is(object[key], parts[at++]) && object[key] !== parts[at - 1]',
    ),
  ],
  ['overlooks a deleted last key', compared('return at === end;\n  }', 'return true; }')],
  ['overlooks a deleted last key of an object with ids', compared('return at === end;', 'return true;')],
  ['compares only the root', compared('!this.#add(part, seen, depth + 1)')],
  ['takes a value with a shared object for a tree', compared('seen.has(object)', 'depth > 8')],
  ['takes a Map for a plain object', compared('prototype === Object.prototype', 'true')],
  ['takes an array with holes for a tree', compared('&& isDense(object)', '')],
  ['takes every decoded value for a tree', compared('!fitsTree(tree, seen, depth)', 'depth > 8')],
  ["shares an array's objects with the original", compared('array[at] = copyTree(part)', ';')],
  ["shares an object's objects with the original", compared('object[key] = copyTree(part)', ';')],
  ['shares a Date with the original', compared('new RealDate(timeOf(tree))', 'tree')],
  [
    'gives the original to its first reader',
    ['originals.ts', 'reading.original === null ? value : copyTree(reading.original)', 'value'],
  ],
  ['keeps the snapshot after a commit', ['attribute-slot.ts', 'this.#baseline = this.#nextBaseline ?? bytes;', '']],
  [
    "keeps the snapshot after a store's shared object is saved",
    ['values.ts', 'known.read.bytes === known.bytes', 'true'],
    'a store that shares its objects',
  ],
];

describe('the generated programs', () => {
  test.for(mutants)('catch a mutant that %s', async ([, replacement, site = 'session()']) => {
    const mutant = await load(replacement);
    const agrees = async (program: Program): Promise<boolean> =>
      isDeepStrictEqual(await run(site, mutant, program), await run(site, reference, program));
    await expect(
      fc.assert(fc.property(programs, agrees), {
        numRuns: mutantRunsMax,
        endOnFailure: true,
      }),
    ).rejects.toThrow('Property failed after');
  });
});
