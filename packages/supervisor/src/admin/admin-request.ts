/** An admin request that has passed the access checks. */
export interface AdminRequest {
  readonly query: URLSearchParams;
  /** The path parameters. */
  readonly names: Readonly<Record<string, string>>;
  /** Null: there was none. */
  readonly body: unknown;
  /** The request has the admin token. */
  readonly isTrusted: boolean;
}
