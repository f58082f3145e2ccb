/** @inline */
type Pem = string | Uint8Array;

/** The options of TLS connections in Node. Each has the meaning that it has for `tls.connect`. */
export interface TlsOptions {
  /** The certificates of the trusted authorities, in PEM. They replace those that Node trusts. */
  readonly ca?: Pem | readonly Pem[] | undefined;
  /** Lists of revoked certificates, in PEM. */
  readonly crl?: Pem | readonly Pem[] | undefined;
  /** The client's certificate chain, in PEM. It needs `key`. */
  readonly cert?: Pem | undefined;
  /** The client's private key, in PEM. It needs `cert`. */
  readonly key?: Pem | undefined;
  /** The client's certificate chain and private key, in PKCS #12. */
  readonly pfx?: Uint8Array | undefined;
  /** Decrypts `key` or `pfx`. */
  readonly passphrase?: string | undefined;
  /** The name that the servers' certificates must have. Default: the host of the address. */
  readonly servername?: string | undefined;
  /** If false, any certificate is accepted. Default: true. */
  readonly rejectUnauthorized?: boolean | undefined;
  /** The oldest version of the protocol that is accepted. */
  readonly minVersion?: "TLSv1.2" | "TLSv1.3" | undefined;
  /** The permitted cipher suites, in OpenSSL's format. */
  readonly ciphers?: string | undefined;
}
