# Stages for a single server and its pool, run by guest.sh.
uploads() { NODE_EXTRA_CA_CERTS=/etc/troika/admin/ca.pem node uploads.mjs "$@"; }
prove() { troika submit mul "{\"p\":$1,\"s\":11}" --timeout 600; }
is_the_server() { echo "127.0.0.9 queue.example.com" >>/etc/hosts; }
# Runs a command on a Node whose path changes with each version, so that the installer must copy it.
on_versioned_node() {
  local folder=/opt/node-v26.15.1-linux-x64/bin
  mkdir -p $folder && cp /trial/node $folder
  $folder/node "/usr/local/bin/$1" "${@:2}"
}

first_day() {
  local install=(hosts install --public-name queue.example.com --backup-to /mnt/backup)
  use-packages current
  is_the_server
  refuses "" which node npm npx
  tar -C /root -xf /opt/packages/current/release.tar
  refuses "sudo tar -C /usr/local" /root/bin/troika "${install[@]}"
  rm -r /root/{bin,lib}
  refuses "is not mounted" troika "${install[@]}"
  refuses "no such user" id troika
  test ! -e /etc/troika
  mount_backup
  umask 077
  troika "${install[@]}"
  troika circuits add mul --wasm mul.wasm --zkey mul.groth16.zkey --public p
  troika token gpu-1 prover --file $tokens --out gpu-1
  runuser -u person -- test -r gpu-1/token
  troika-pool --install gpu-1 --circuits mul --labels 'note=a "$b" c'
  grep -zFx 'LABELS=note=a "$b" c' "/proc/$(systemctl show --value -p MainPID troika-pool)/environ"
  troika circuits add blocks --external
  prove 3

  refuses "Permission denied" runuser -u troika-pool -- ls /var/lib/troika
  for user in troika troika-pool; do
    for file in /etc/troika/{hosts/authority/ca.key,admin/token,backup/token} /mnt/backup/{server.json,backup.jsonl}; do
      test -s "$file"
      refuses "Permission denied" runuser -u $user -- cat "$file"
    done
  done
  { journalctl; systemctl show "troika*"; cat /proc/[0-9]*/cmdline || true; } >visible
  for secret in /etc/troika/{admin,backup,pool}/token; do refuses 0 grep -cFf "$secret" visible; done
}

after_reboot() {
  ready
  systemctl is-active troika-backup.timer
  prove 5
  uploads send 2 >/disk/confirmed
}

# Simulates an upgrade by unpacking the archive under a later version's directory name, then rolls back.
other_version() {
  local first=$(echo /usr/local/lib/troika-*) second=/usr/local/lib/troika-99.0.0-x64-00000000
  local services=$(systemctl show -p MainPID troika troika-pool)
  tar -C /usr/local -xf /opt/packages/current/release.tar --transform "s|${first##*/}|${second##*/}|"
  sed -i "s|${first##*/}|${second##*/}|g" /usr/local/bin/troika{,-pool}
  test "$(systemctl show -p MainPID troika troika-pool)" = "$services"
  troika hosts install
  # The pool still runs the first version.
  test -x "$first/bin/node"
  troika-pool --install /etc/troika/pool
  test "$(echo /usr/local/lib/troika-*)" = $second
  prove 6

  use-packages current
  troika-pool --install /etc/troika/pool
  test -x $second/bin/node
  troika hosts install
  test "$(echo /usr/local/lib/troika-*)" = "$first"
}

after_crash() {
  ready
  uploads check /disk/confirmed
  umount /mnt/backup
  refuses failed systemctl restart troika-backup
  test -z "$(ls -A /mnt/backup)"
  mount /mnt/backup
  local before saved
  before=$(date +%s)
  sha256sum $tokens /etc/troika/hosts/authority/* /etc/troika/admin/token >kept
  cp /var/lib/troika/tls/host.pem earlier.pem
  troika hosts install --public-name queue.example.com --backup-to /mnt/backup
  sha256sum --check kept
  refuses differ cmp earlier.pem /var/lib/troika/tls/host.pem
  saved=$(get /metrics -H @<(echo "Authorization: Bearer $(cat /etc/troika/admin/token)") | grep ^troika_backup_completed_seconds)
  test "${saved##* }" -ge "$before"
  cp -a gpu-1 /mnt/backup
}

backup_server() {
  use-packages current
  mount_backup
  troika hosts install --public-name "$1" --backup-to /mnt/backup
  troika submit preimage '{"preimage":["1","2"]}' --no-wait
  troika token nightly backup --file /var/lib/troika/variables.json --out /disk/nightly
  mv /etc/troika/hosts /etc/troika/hosts-away
  refuses failed systemctl restart troika-backup
  journalctl -u troika-backup | grep "but not the server's settings"
  mv /etc/troika/hosts-away /etc/troika/hosts
  systemctl restart troika-backup
}

backup_machine() {
  use-packages current
  cp -r /disk/nightly nightly
  troika backup /srv/backup --install nightly --keep 3
  systemctl is-active troika-backup.timer
  refuses denied runuser -u person -- cat /etc/troika/backup/token
  refuses denied runuser -u person -- cat /srv/backup/backup.jsonl
  troika backup /srv/backup --install /etc/troika/backup
}

backup_after_reboot() {
  systemctl is-active troika-backup.timer
  systemctl restart troika-backup
  test "$(troika backup --verify /srv/backup | grep -cE "is (whole|intact)")" = 2
  grep -c preimage /srv/backup/backup.jsonl
}

restore() {
  use-packages current
  is_the_server
  mount_backup
  troika hosts install --restore /mnt/backup --backup-to /mnt/backup
  uploads check /disk/confirmed
  troika-pool --install /mnt/backup/gpu-1 --circuits mul
  prove 7
  troika cluster --check

  for unit in troika-pool troika-backup.timer troika-backup troika; do systemctl disable --now $unit; done
  rm -rf /etc/systemd/system/troika{,-pool,-backup}.* /usr/local/lib/troika-* /usr/local/bin/troika{,-pool}
  rm -rf /etc/troika /var/lib/troika /var/lib/troika-pool /var/cache/troika
  userdel troika
  userdel troika-pool
}

# Runs npm with prefix $1, passing it the remaining arguments.
npm_in() {
  local npm=(/opt/packages/released/npm/bin/npm-cli.js --global --offline --no-audit --cache /disk/npm-cache)
  test -d /disk/npm-cache || cp -r /opt/packages/released/npm-cache /disk
  test -e "$1/bin/node" || cp /trial/node "$1/bin"
  "$1/bin/node" "${npm[@]}" --prefix "$@"
}

# In this stage and the next two, $1 is the npm prefix.
released_server() {
  npm_in "$1" install /opt/packages/released/*.tgz
  is_the_server
  mount_backup "${1//\//-}"
  troika hosts install --public-name queue.example.com --backup-to /mnt/backup
  troika circuits add mul --wasm mul.wasm --zkey mul.groth16.zkey --public p
  troika circuits add blocks --external
  uploads send 1 >/disk/confirmed
  troika token gpu-1 prover --file $tokens --out gpu-1
  /trial/node "$1/bin/troika-pool" --install gpu-1 --circuits mul
  sha256sum $tokens /etc/troika/hosts/authority/* /etc/troika/{admin,backup}/token /etc/troika/pool{.env,/*} >kept
  # The installer copied this Node binary for the pool.
  sha256sum /usr/local/lib/troika/bin/node >>kept
}

move_to_archive() {
  local services=$(systemctl show -p MainPID troika troika-pool)
  use-packages current
  test "$(systemctl show -p MainPID troika troika-pool)" = "$services"
  server_runs released
  troika hosts install
  troika-pool --install /etc/troika/pool 2>&1 | tee said
  test "$1" = /usr/local || grep -q "npm uninstall -g troika troika-pool" said
  refuses "" grep -E "node_modules|lib/troika/bin" /etc/systemd/system/troika*.service
  # With the prefix /usr/local, npm also deletes the archive's launchers.
  npm_in "$1" uninstall troika troika-pool
  tar -C /usr/local -xf /opt/packages/current/release.tar bin
  rm "$1/bin/node"
}

roll_back_to_npm() {
  rm /usr/local/bin/troika{,-pool}
  npm_in "$1" install /opt/packages/released/*.tgz
  troika hosts install
  troika-pool --install /etc/troika/pool
  rm -r /usr/local/lib/troika-*
}

# Checks that the server runs release $1, still has its earlier data, and can prove and back up a task with
# the new input $2.
works() {
  ready
  server_runs "$1"
  systemctl is-active troika-pool
  sha256sum --check kept
  uploads check /disk/confirmed
  prove "$2" | sed -n 's/.*accepted *task //p' | grep . >>proved
  systemctl is-active troika-backup.timer
  touch before-backup
  systemctl restart troika-backup
  test /mnt/backup/server.json -nt before-backup
  for task in $(cat proved); do
    troika proof "$task" >/dev/null
    grep -c "$task" /mnt/backup/backup.jsonl
  done
  troika cluster --check
}

# Installs Node as snap revision $1 and deletes the previous revision, as snapd eventually does.
snap_revision() {
  mkdir -p "/snap/node/$1/bin"
  mv "$(realpath "$(which node)")" "/snap/node/$1/bin/node"
  ln -sfn "$1" /snap/node/current
  # A snap's command is a wrapper that starts the current revision.
  printf '#!/bin/sh\nexec /snap/node/current/bin/node "$@"\n' >/usr/bin/node
  chmod +x /usr/bin/node
  hash -r
}

unusual_machine() {
  use-packages npm
  mkdir /root/.nvm && cp /trial/node /root/.nvm
  refuses "not with nvm" /root/.nvm/node /usr/local/bin/troika hosts install --public-name queue.example.com
  rm -r /etc/ssl/certs /usr/lib/ssl
  snap_revision 1
  ip address add 10.1.0.1/32 dev lo
  echo "10.1.0.1 queue.example.com" >>/etc/hosts
  troika token ops operator --file variables.json >token
  troika hosts init hosts --variables variables.json --name coordinator-1=https://10.1.0.1:9443 --public-name queue.example.com
  troika hosts install hosts/coordinator-1
  troika token gpu-1 prover --file $tokens --out gpu-1
  on_versioned_node troika-pool --install gpu-1 --circuits preimage
  grep "^ExecStart=/usr/bin/env /usr/local/lib/troika/bin/node" /etc/systemd/system/troika-pool.service
  PATH=/snap/node/current/bin:$PATH snap_revision 2
  # A running host must be able to restart workerd even after its own Node binary has been deleted.
  local main=$(systemctl show --value -p MainPID troika)
  kill -9 "$(grep -lx workerd /proc/[0-9]*/comm | cut -d/ -f3)"
  ready
  test "$(systemctl show --value -p MainPID troika)" = "$main"
}

late_address() {
  timeout 300 bash -c 'until test "$(systemctl show --value -p NRestarts troika)" -ge 7; do sleep 1; done'
  ip address add 10.1.0.1/32 dev lo
  ready
  TROIKA_TOKEN=$(cat token) NODE_EXTRA_CA_CERTS=/var/lib/troika/tls/ca.pem command troika submit preimage \
    '{"preimage":["7","8"]}' --url https://queue.example.com:8443 --timeout 600
}

before_power_loss() {
  is_the_server
  troika hosts install --public-name queue.example.com
  troika circuits add blocks --external
  uploads send 100
  echo "The machine was not killed."
  false
}

after_power_loss() {
  ready
  uploads check /dev/nvme0n2
}

takeover() {
  local old=/opt/packages/released/bin/troika
  cp /trial/node /usr/local/bin
  use-packages current
  is_the_server
  mkdir /opt/troika && ln -s /opt/packages/released/lib/node_modules /opt/troika
  $old token ops operator --file variables.json >token
  $old hosts init hosts --variables variables.json --name coordinator-1=https://queue.example.com:9443
  cp -r hosts/coordinator-1 /var/lib/troika
  useradd --system troika
  chown -R troika: /var/lib/troika
  cp /var/lib/troika/troika.service /etc/systemd/system/
  systemctl enable --now troika
  echo "Authorization: Bearer $(cat token)" >header
  ready
  get /api/v1/tasks/preimage -H @header --json '{"input":{"preimage":["7","8"]}}'

  mount_backup
  troika hosts install --backup-to /mnt/backup
  server_runs current
  get /api/v1/tasks -H @header | grep preimage

  use-packages released
  troika hosts install
  ready
  server_runs released
  get /api/v1/tasks -H @header | grep preimage

  # The timer catches up on a missed nightly backup, and the job also works with the older release.
  systemctl stop troika-backup.timer
  touch -d "2 days ago" /var/lib/systemd/timers/stamp-troika-backup.timer
  touch rolled-back
  systemctl start troika-backup.timer
  timeout 300 bash -c 'until test /mnt/backup/backup.jsonl -nt rolled-back; do sleep 2; done'
  grep -c preimage /mnt/backup/backup.jsonl
}
