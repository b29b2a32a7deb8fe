# Stages for three-hosts.ts, run by guest.sh. They use the commands from the manual. /disk holds the files
# that an operator would copy between machines, and /disk/names stands in for DNS.
home=/home/person

as_person() { runuser -u person -- "$@"; }
address_of() { getent hosts "$1" | cut -d' ' -f1; }
use_dns() { ln -sf /disk/names /etc/hosts; }
point_name_here() {
  local others=$(grep -v queue.example.com /disk/names)
  printf '%s\n' "$others" "$(address_of "$HOSTNAME") queue.example.com" >/disk/names.new
  mv /disk/names.new /disk/names
}
# Runs troika in the operator's home directory. Saves the output in `said`, and appends it to `history`, which
# is later scanned for leaked secrets.
operator() { (cd $home && troika "$@") 2>&1 | tee /trial/said | tee -a /trial/history; }
# These two functions stand in for scp, copying a directory between two machines' home directories.
send() { as_person tar -C $home -c "$1" >"/disk/$1.tar"; }
receive() { as_person tar -C $home -x <"/disk/$1.tar" && rm "/disk/$1.tar"; }
tell_client() { echo "$1" >/disk/addresses.new && mv /disk/addresses.new /disk/addresses; }

store() {
  local keys='{"accessKey":"troika","secretKey":"'$(cat /proc/sys/kernel/random/uuid)'"}'
  local address=$(address_of "$HOSTNAME")
  cp /etc/hosts /disk/names
  mkdir /srv/store /disk/ended /disk/tokens
  echo '{"identities":[{"name":"troika","credentials":['"$keys"'],"actions":["Admin","Read","Write","List"]}]}' >/srv/store/s3.json
  systemd-run --unit store --working-directory /srv/store weed -logtostderr server -dir=. -ip="$address" -master.telemetry=false \
    -master.raftHashicorp -master.electionTimeout=1s -volume.max=32 -s3 -s3.config=s3.json -s3.port.iceberg=0
  local secret=$(cut -d'"' -f8 <<<"$keys") url=http://$address:8333/troika
  # The first writes create the volumes, which takes some time.
  for path in "" /first /second /third; do
    curl -sS --fail --retry 120 --retry-delay 1 --retry-all-errors --aws-sigv4 aws:amz:us-east-1:s3 --user "troika:$secret" \
      -H "x-amz-content-sha256: UNSIGNED-PAYLOAD" -X PUT --data "${path#/}" -H "Content-Type: text/plain" "$url$path" 2>/dev/null
  done
  echo '{ "S3_URL": "'"$url"'", "S3_ACCESS_KEY_ID": "troika", "S3_SECRET_ACCESS_KEY": "'"$secret"'" }' >/disk/bucket.json
}

# Installs the first server from release $1.
first_server() {
  local file=()
  if [[ $1 == older ]]; then file=(--file $tokens); fi
  use-packages "$1"
  use_dns
  point_name_here
  mount_backup "-$HOSTNAME"
  operator hosts install --public-name queue.example.com --backup-to /mnt/backup
  operator circuits add mul --wasm /trial/mul.wasm --zkey /trial/mul.groth16.zkey --public p
  operator circuits add blocks --external
  operator token gpu-1 prover "${file[@]}" --out gpu-1
  operator token app submitter "${file[@]}" --out app
  for name in gpu-1 app; do
    send $name
    cp $home/$name/token /disk/tokens/$name
    rm -r "${home:?}/$name"
  done
  test "$(tar -xOf /disk/gpu-1.tar gpu-1/url)" = https://queue.example.com:8443
  tell_client https://queue.example.com:8443
}

# Sets up the pool and the client. $1 is the pool's release, and any other arguments go to its installer.
pool_and_client() {
  use-packages "$1"
  use_dns
  receive gpu-1
  receive app
  # A 0.7.0 pool doesn't discover host addresses.
  if [[ $1 == older ]]; then cp /disk/addresses $home/gpu-1/url; fi
  cat >/opt/provers.json <<'JSON'
{"circuits": {"blocks": {"run": ["/bin/sh", "-c", "sha256sum <\"$0\" >\"$1\"", "{file:block}", "{output}"]}}}
JSON
  (cd $home && troika-pool --install gpu-1 --circuits mul,blocks --provers-file /opt/provers.json "${@:2}")
  sha256sum /etc/troika/pool.env /etc/troika/pool/* >kept
  cat >/etc/systemd/system/client.service <<UNIT
[Service]
Environment=NODE_EXTRA_CA_CERTS=$home/app/ca.pem
ExecStart=/trial/node /trial/traffic.mjs submit
[Install]
WantedBy=multi-user.target
UNIT
  touch /disk/accepted
  systemctl enable --now client
}

get_bucket() {
  test -n "$(find /var/lib/troika -path "*/store/files*" -type f)"
  as_person cp /disk/bucket.json $home
  operator hosts install --variables bucket.json
  rm $home/bucket.json
  test -z "$(find /var/lib/troika -path "*/store/files*" -type f)"
}

# Invites machine $2 to join as coordinator-$1.
invite() {
  operator hosts invite "coordinator-$1=https://$(address_of "$2"):9443" --out "host-$1"
  refuses "Permission denied" runuser -u troika -- cat "$home/host-$1/invitation.json"
  send "host-$1"
}

# Accepts the invitation for coordinator-$1, and checks that the installer prints $2. $3 optionally selects
# the release.
accept() {
  use-packages "${3-current}"
  use_dns
  mount_backup "-$HOSTNAME"
  receive "host-$1"
  operator hosts install "host-$1" --backup-to /mnt/backup
  grep -qF "$2" said
  test ! -e "$home/host-$1"
  grep -qF "Delete $home/host-$1 on machine-" said
  if grep -q TROIKA_URL= said; then tell_client "$(sed -n 's/^ *TROIKA_URL=//p' said)"; fi
}

delete_invitation() { as_person rm -r "$home/host-$1"; }

give_away_tokens() {
  for name in admin backup; do cp /etc/troika/$name/token "/disk/ended/$name-of-$HOSTNAME"; done
}

# The first server's admin token works on every host, so it remains valid after that server is gone.
keep_admin() { mv "/disk/ended/admin-of-$1" /disk/tokens/admin; }

# Rotates the admin token, as the installer advises.
rotate_admin() {
  operator token admin --rotate --overlap 0 --out admin
  rm -r "${home:?}/admin"
  cp /disk/tokens/admin /disk/ended
}

is_needed() {
  local main=$(systemctl show --value -p MainPID troika)
  refuses "the cluster would stop while this host restarts" troika hosts install
  test "$(systemctl show --value -p MainPID troika)" = "$main"
}

create_token() {
  operator token "$1" submitter --out "$1"
  cp "$home/$1/token" "/disk/tokens/$1"
  rm -r "${home:?}/$1"
}

revoke_token() {
  operator token "$1" --revoke
  cp "/disk/tokens/$1" /disk/ended
}

served_certificate() { openssl s_client -connect localhost:8443 </dev/null 2>/dev/null | openssl x509 -noout -fingerprint; }

# Upgrades the host to release $1. The host has the CA key, so it renews its own certificate.
upgrade_host() {
  local before=$(served_certificate)
  sha256sum /etc/troika/hosts/authority/* /etc/troika/{admin,backup}/token >kept
  use-packages "$1"
  operator hosts install
  operator cluster --check
  host_runs "$1"
  test "$(served_certificate)" != "$before"
  sha256sum --check --quiet kept
}

last_backup() {
  cp /disk/accepted /disk/accepted-before-backup
  as_person sudo systemctl restart troika-backup
}

# Restores from the backup of machine $1.
restore_host() {
  use-packages current
  use_dns
  mount_backup "-$1"
  cp /disk/accepted-before-backup /disk/accepted
  operator hosts install --restore /mnt/backup --reuse-bucket --backup-to /mnt/backup
  grep -qF "will resume once https://queue.example.com:8443 points to this server" said
  point_name_here
}

# The next three stages follow the 0.7.0 manual. The first and last take the two new machines as arguments.
released_directories() {
  if test -e /disk/bucket.json; then
    systemctl stop troika
    node -e 'const [file, bucket] = process.argv.slice(1); fs.writeFileSync(file, JSON.stringify({ ...require(file), ...require(bucket) }))' \
      $tokens /disk/bucket.json
    operator hosts move-files /var/lib/troika
  fi
  operator hosts init /etc/troika/hosts --name "coordinator-1=https://$(address_of "$HOSTNAME"):9443" \
    --name "coordinator-2=https://$(address_of "$1"):9443" --name "coordinator-3=https://$(address_of "$2"):9443"
  operator hosts install
  for name in coordinator-{2,3}; do tar -C /etc/troika/hosts -c $name >/disk/$name.tar; done
}

released_host() {
  use-packages older
  use_dns
  receive "coordinator-$1"
  operator hosts install "coordinator-$1"
  rm -r "${home:?}/coordinator-$1"
}

released_growth() {
  operator cluster grow --name "coordinator-2=https://$(address_of "$1"):9443" --name "coordinator-3=https://$(address_of "$2"):9443"
  tell_client "https://queue.example.com:8443,https://$(address_of "$1"):8443,https://$(address_of "$2"):8443"
}

# The installer must refuse for as long as the other hosts are running.
refuse_to_skip() {
  use-packages current
  refuses "To skip a release" operator hosts install
}

stop_host() {
  systemctl stop troika
}

upgrade_stopped_host() {
  use-packages current
  operator hosts install
  host_runs current
}

# Revokes the named tokens in the shared token file.
end_shared_tokens() {
  for name in "$@"; do operator token $name --revoke --file $tokens; done
}

finalize() {
  operator cluster finalize
  grep -qF "The upgrade is finalized" /trial/said
  create_token late
}

# The remaining stages belong to the `access` scenario, which needs no file store or pool. Here, $1 is the
# release to install.
bare_server() {
  use-packages "$1"
  rm -rf /disk/{tokens,access}
  mkdir /disk/tokens
  cp /etc/hosts /disk/names
  use_dns
  point_name_here
  mount_backup "-$HOSTNAME"
  operator hosts install --public-name queue.example.com --backup-to /mnt/backup
  operator token app submitter --file $tokens --out app
  cp $home/app/token /disk/tokens/app
}

share_own_tokens() {
  for name in admin backup; do
    if test -e /etc/troika/$name/token; then cp /etc/troika/$name/token "/disk/tokens/$name-of-$HOSTNAME"; fi
  done
}

# Records which tokens work on each of the given machines.
record_access() {
  token_works app "$@"
  for token in /disk/tokens/*; do
    for machine in "$@"; do echo "$(status_at "$token" "$machine") $token $machine"; done
  done | tee /disk/access
  # With 0.7.0, only the first host has a token for root.
  for token in /disk/tokens/admin-of-*; do grep -qx "200 $token ${token##*-of-}" /disk/access; done
}

same_access() {
  while read -r status token machine; do gets_status "$status" "$token" "$machine"; done </disk/access
}

# Switches the host to release $1.
change_release() {
  use-packages "$1"
  operator hosts install
  operator cluster --check
  host_runs "$1"
}

create_host_token() {
  operator token leaked operator --file $tokens --out leaked
  cp $home/leaked/token /disk/leaked
}

# Revokes a leaked token that is configured on machine $1.
revoke_host_token() {
  gets_status 200 /disk/leaked "$1"
  operator token --list
  grep -qE "^leaked .* variable on coordinator-3$" said
  operator token leaked --revoke
  gets_status 401 /disk/leaked "$1"
  echo "401 /disk/leaked $1" >>/disk/access
}
