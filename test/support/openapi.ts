import { readFileSync } from 'node:fs';
import { Ajv2020 } from 'ajv/dist/2020.js';
import type { TestResponse } from './client.ts';

interface OpenApiOperation {
  readonly responses: { readonly [status: string]: { readonly content: { readonly [type: string]: unknown } } };
}

/** Checks responses against an OpenAPI file, and records which of the documented ones have occurred. */
export class OpenApiCoverage {
  readonly #paths: { readonly [path: string]: { readonly [method: string]: OpenApiOperation } };
  readonly #ajv = new Ajv2020({ strict: false });
  readonly #seen = new Set<string>();

  constructor(file: URL) {
    const document = JSON.parse(readFileSync(file, 'utf8'));
    this.#paths = document.paths;
    this.#ajv.addSchema(document, 'api');
  }

  /** All documented responses, as `GET /api/status 200`. */
  get answers(): readonly string[] {
    return Object.entries(this.#paths).flatMap(([path, methods]) =>
      Object.entries(methods).flatMap(([method, { responses }]) =>
        Object.keys(responses).map((status) => `${method.toUpperCase()} ${path} ${status}`),
      ),
    );
  }

  get unseen(): readonly string[] {
    return this.answers.filter((response) => !this.#seen.has(response));
  }

  /** Returns how a response differs from its description, or null. `operation` is written as `GET /api/status`. */
  check(
    operation: string,
    { status, headers, body }: Pick<TestResponse, 'status' | 'headers' | 'body'>,
  ): string | null {
    const [method = '', path = ''] = operation.split(' ');
    const content = this.#paths[path]?.[method.toLowerCase()]?.responses[status]?.content;
    if (content === undefined) return `${operation} ${status} is not described: ${body}`;
    const type = headers['content-type']?.split(';')[0] ?? '';
    if (!(type in content)) return `${operation} ${status} is ${type}, not ${Object.keys(content)}`;
    this.#seen.add(`${operation} ${status}`);
    if (type !== 'application/json') return null;
    const place = [path, method.toLowerCase(), 'responses', status, 'content', type, 'schema'];
    return this.checkValue(
      `/paths/${place.map((part) => String(part).replaceAll('/', '~1')).join('/')}`,
      JSON.parse(body),
    );
  }

  /** `place` is the JSON pointer of the schema in the file. */
  checkValue(place: string, value: unknown): string | null {
    // A schema that is looked up by name is compiled only once.
    const validate = this.#ajv.getSchema(`api#${encodeURI(place)}`);
    if (validate === undefined) return `there is no ${place}`;
    return validate(value)
      ? null
      : `${place}: ${this.#ajv.errorsText(validate.errors)}: ${JSON.stringify(value).slice(0, 400)}`;
  }
}
