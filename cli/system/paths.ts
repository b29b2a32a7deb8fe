/** Where an installation keeps its files. */
import { join } from "node:path";

/** @param root tests install into a folder */
export function pathsIn(root: string) {
  const etc = join(root, "etc/troika");
  return {
    /** The host's directory. It is the only one of these paths that a service can write. */
    host: join(root, "var/lib/troika"),
    variables: join(root, "var/lib/troika/variables.json"),
    etc,
    /** The folder of `hosts init`, with the certificate authority. */
    hosts: join(etc, "hosts"),
    authority: join(etc, "hosts/authority"),
    /** The credentials of root's commands. */
    admin: join(etc, "admin"),
    /** The credentials of the backup job. */
    job: join(etc, "backup"),
    /** The credentials of the pool. */
    pool: join(etc, "pool"),
    poolSettings: join(etc, "pool.env"),
    units: join(root, "etc/systemd/system"),
    /** The services' own copy of Node. Outside a folder `bin`, SELinux would label it as a library. Units of 0.7.0 name ../node, which therefore stays. */
    node: join(root, "usr/local/lib/troika/bin/node"),
  } as const;
}

export type Paths = ReturnType<typeof pathsIn>;
export const PATHS: Paths = pathsIn("/");

/**
 * A starting host copies the certificate that it presents to clients to these paths in its directory. The files
 * in `tls` may be renewed while it runs. The key is copied only for a publicly trusted certificate.
 */
export const SERVED_CERTIFICATE = { key: "run/served.key", certificate: "run/served.pem" } as const;

/** Returns the paths of the installation in which this is the token file of root (or of the backup job), if there is one. */
export function installationOf(token_file = "", holder: "admin" | "job" = "admin"): Paths | undefined {
  const paths = pathsIn(join(token_file, "../../../.."));
  return token_file === join(paths[holder], "token") ? paths : undefined;
}
