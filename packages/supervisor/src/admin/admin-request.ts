/** One request, after it has been let in. */
export interface AdminRequest {
  readonly query: URLSearchParams;
  /** What stands in the places of the path. */
  readonly names: Readonly<Record<string, string>>;
  /** Null: there was none. */
  readonly body: unknown;
  /** It has shown the token. */
  readonly isTrusted: boolean;
}
