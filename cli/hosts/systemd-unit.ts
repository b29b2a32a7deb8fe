import { PACKAGED } from "../../process/installation.ts";

const INSTALLED = PACKAGED ? "/opt/troika/node_modules/troika" : "/opt/troika";

/** The service of one host, for a project or a clone in /opt/troika and the host's directory in /var/lib/troika. */
export function systemdUnit(replica: string): string {
  return `[Unit]
Description=Troika ${replica}
Wants=network-online.target
After=network-online.target

[Service]
User=troika
StateDirectory=troika
StateDirectoryMode=0700
# For the Node that Troika fetches if that of the system is too old.
CacheDirectory=troika
Environment=HOME=/var/cache/troika
Environment=PATH=/opt/troika/node_modules/.bin:/usr/local/bin:/usr/bin:/bin
ExecStart=/usr/bin/env node --no-warnings ${INSTALLED}/cli/troika.js serve /var/lib/troika
Restart=always
RestartSec=1
# The main process hands leadership over before it ends workerd.
KillMode=mixed
TimeoutStopSec=15
LimitNOFILE=65536
SyslogIdentifier=troika
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes

[Install]
WantedBy=multi-user.target
`;
}
