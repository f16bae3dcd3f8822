const untrusted = 'its certificate is signed by an unknown CA, or its chain is incomplete (see --upstream-ca)';

const reasons: ReadonlyMap<string, string> = new Map(
  Object.entries({
    ECONNREFUSED: 'connection refused',
    ECONNRESET: 'connection reset',
    UND_ERR_SOCKET: 'connection closed without an answer',
    EHOSTUNREACH: 'host unreachable',
    ENETUNREACH: 'network unreachable',
    ETIMEDOUT: 'connection timed out',
    UND_ERR_CONNECT_TIMEOUT: 'connection timed out',
    ENOTFOUND: 'its host name has no address',
    ENOENT: 'its socket file does not exist',
    EACCES: 'no permission to connect',
    DEPTH_ZERO_SELF_SIGNED_CERT: 'self-signed certificate (see --upstream-ca)',
    SELF_SIGNED_CERT_IN_CHAIN: untrusted,
    UNABLE_TO_VERIFY_LEAF_SIGNATURE: untrusted,
    UNABLE_TO_GET_ISSUER_CERT_LOCALLY: untrusted,
    CERT_HAS_EXPIRED: 'its certificate has expired',
    CERT_NOT_YET_VALID: 'its certificate is not valid yet',
    ERR_TLS_CERT_ALTNAME_INVALID: 'its certificate does not match the host in its URL',
    ERR_SSL_WRONG_VERSION_NUMBER: 'it does not use TLS, but its URL begins with https',
    ERR_SSL_PACKET_LENGTH_TOO_LONG: 'it does not use TLS, but its URL begins with https',
    EPROTO: 'the TLS handshake failed',
  }),
);

/** Explains the error code of a failed connection to an upstream; undefined for a rare code. */
export const explainConnectFailure = (code: string): string | undefined => reasons.get(code);
