/**
 * Objects that are encoded as an index here and their values, without the property names. At most 256; other objects are spelled out.
 * The indexes are part of the contract between processes, and an app's broadcast may have any of these shapes.
 */
export const shapes: readonly (readonly string[])[] = [
  'term number',
  'version view by',
  'set remove',
  'createdAt expiresAt',
  'kind id view version',
  'kind id view',
  'kind id view previous mark buried commit keptFrom',
  'request ordinal change destroy carries answer kept create bury at',
  'id mark attributes deleted createdAt expiresAt touchedAt log kept',
  'request state version commits answer at',
].map((names) => names.split(' '));

/** The number of the shape with exactly these names in this order, -1 when there is none. */
export const codeOfShape = (keys: readonly string[]): number =>
  shapes.findIndex((names) => names.length === keys.length && names.every((name, at) => name === keys[at]));
