/** Generates the systemd units for hosts and pools. Option values must already be in systemd's syntax. */

interface Service {
  readonly user: string;
  readonly command: string;
  /** Additional lines for the `[Service]` section. */
  readonly settings: readonly string[];
}

/** The PATH setting for a manual installation in /opt/troika. */
export const MANUAL_PATH = "Environment=PATH=/opt/troika/node_modules/.bin:/usr/local/bin:/usr/bin:/bin";

/** Disables systemd's start rate limit. It goes in the `[Unit]` section of all our services. */
export const NEVER_GIVE_UP = `# By default, systemd gives up after five quick failures, which can happen if a network address comes up late.
StartLimitIntervalSec=0`;

function unit(description: string, { user, command, settings }: Service, fixed: string): string {
  return `[Unit]
Description=${description}
Wants=network-online.target
After=network-online.target
${NEVER_GIVE_UP}

[Service]
${[`User=${user}`, ...settings, `ExecStart=${command}`, fixed].join("\n")}

[Install]
WantedBy=multi-user.target
`;
}

/**
 * Returns the systemd unit for a host in /var/lib/troika.
 * @param linkTarget The real directory, if /var/lib/troika is a symlink. On Debian 12, `StateDirectory`
 *   rejects symlinks.
 */
export function hostUnit(name: string, service: Service, linkTarget?: string): string {
  const state =
    linkTarget === undefined
      ? "StateDirectory=troika\nStateDirectoryMode=0700"
      : `ReadWritePaths=${linkTarget}`;
  return unit(
    `Troika ${name}`,
    service,
    `${state}
# Gives the service a writable home directory.
CacheDirectory=troika
Environment=HOME=/var/cache/troika
Restart=always
RestartSec=1
# The main process transfers leadership before it stops workerd.
KillMode=mixed
TimeoutStopSec=15
LimitNOFILE=65536
SyslogIdentifier=troika
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes`,
  );
}

const DRAIN_MS = 3_600_000;
const DELIVERY_S = 300;

/**
 * Returns the systemd unit for a pool.
 * @param drainMs The pool's `DRAIN_MS`, if its environment file sets one.
 */
export function poolUnit(service: Service, drainMs = DRAIN_MS): string {
  return unit(
    "Troika pool",
    service,
    `# CUDA loads nvidia-uvm through this setuid program, which NoNewPrivileges blocks. The service still starts if the program is missing.
ExecStartPre=-+/usr/bin/nvidia-modprobe -c0 -u
# Downloads, undelivered results, and the provers' home directory.
StateDirectory=troika-pool
StateDirectoryMode=0700
Environment=HOME=/var/lib/troika-pool
# Only the pool gets SIGTERM, so that its provers can finish.
KillMode=mixed
# For proofs that take more than an hour, raise both. The difference leaves time to deliver the results.
Environment=DRAIN_MS=${DRAIN_MS}
TimeoutStopSec=${Math.ceil(drainMs / 1_000) + DELIVERY_S}
# A prover that runs out of memory must not stop the pool and its other proofs.
OOMPolicy=continue
# Don't restart a pool that exited because it was drained or idle.
Restart=on-failure
RestartSec=5
SyslogIdentifier=troika-pool
NoNewPrivileges=yes
ProtectSystem=full`,
  );
}
