/**
 * Without credentials in its variables, a command on `s3://` reads `~/.aws` and requests the instance
 * metadata. These variables prevent both, in every test and in every process that a test starts.
 */
export const noAwsLookups: Readonly<Record<string, string>> = {
  AWS_EC2_METADATA_DISABLED: "true",
  AWS_CONFIG_FILE: "/dev/null",
  AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
};
