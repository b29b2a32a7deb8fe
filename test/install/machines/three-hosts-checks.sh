# Checks that three-hosts.ts runs through guest.sh after each stage.

host_runs() { curl -sS --fail --cacert /var/lib/troika/tls/ca.pem https://localhost:8443/ | grep -qFf <(version_of "$1"); }
# Sends a request to machine $2 with the token in file $1. Prints the HTTP status, or 000 if there is no
# response.
status_at() {
  curl -s --max-time 15 --cacert $home/app/ca.pem -o /dev/null -w '%{http_code}' -H @<(echo "Authorization: Bearer $(cat "$1")") \
    --connect-to "::$2:" https://queue.example.com:8443/api/v1/session || true
}
# Waits until `status_at $2 $3` prints status $1. Token changes can take 40 seconds to propagate.
gets_status() {
  local status deadline=$((SECONDS + 40))
  until status=$(status_at "$2" "$3") && [[ $status == "$1" ]]; do
    if ((SECONDS > deadline)); then echo "$2 gets $status at $3, and not $1."; return 1; fi
    sleep 0.5
  done
}

# Checks that the token named $1 works on each of the machines that follow.
token_works() {
  for machine in "${@:2}"; do gets_status 200 "/disk/tokens/$1" "$machine"; done
}

# Checks that machine $2 never accepts the revoked token named $1 while it starts up.
never_accepts() {
  local status deadline=$((SECONDS + 300))
  until status=$(status_at "/disk/tokens/$1" "$2") && [[ $status == 401 ]]; do
    [[ $status == 000 || $status == 503 ]]
    ((SECONDS < deadline))
    sleep 0.1
  done
}

# Waits until the pool has learned the address of machine $1. Pools refresh host addresses every 20 seconds.
pool_knows() {
  timeout 60 bash -c 'until grep -rqF --include "addresses-*" "//$0:8443" /var/lib/troika-pool; do sleep 0.5; done' "$(address_of "$1")"
}

# Runs on the machine with the pool and the client. The arguments are the machines whose hosts are up.
check_service() {
  NODE_EXTRA_CA_CERTS=$home/app/ca.pem node traffic.mjs check
  sha256sum --check --quiet kept
  test "$(systemctl show --value -p NRestarts troika-pool)" = 0
  token_works app "$@"
  for token in $(find /disk/ended -type f); do
    for machine in "$@"; do gets_status 401 "$token" "$machine"; done
  done
  { journalctl; cat /proc/[0-9]*/cmdline 2>/dev/null || true; } >visible
  refuses 0 grep -acFf <(awk 1 /disk/tokens/*) visible >/dev/null
}

backup_works() {
  local task=$(tail -n 1 /disk/accepted | cut -d' ' -f1)
  systemctl is-active --quiet troika-backup.timer
  test "$(systemctl show --value -p ProtectSystem troika-backup)" = strict
  touch before-backup
  as_person sudo systemctl restart troika-backup
  test /mnt/backup/server.json -nt before-backup
  grep -qF "$task" /mnt/backup/backup.jsonl
  grep -qF "$(sed -n 2p /etc/troika/hosts/authority/ca.key)" /mnt/backup/server.json
}

# Lists the files that the service user can read and that contain any line from stdin.
service_finds() { runuser -u troika -- grep -rlsF -D skip -f - /etc /var/{lib,cache,tmp} /home /mnt /tmp || true; }

keeps_secrets() {
  local files=(/etc/troika/{hosts/authority/{ca,cluster}.key,admin/token,backup/token}) secrets
  for file in "${files[@]}" /mnt/backup/{server.json,backup.jsonl}; do
    test -s "$file"
    refuses "Permission denied" runuser -u troika -- cat "$file" >/dev/null
  done
  secrets=$(awk 'length >= 20 && !/^-----/' "${files[@]}" /disk/tokens/*)
  test -z "$(service_finds <<<"$secrets")"
  test "$(sed -n 2p /var/lib/troika/tls/host.key | service_finds)" = /var/lib/troika/tls/host.key
  { journalctl; systemctl show "troika*"; cat history /proc/[0-9]*/cmdline 2>/dev/null || true; } >visible
  refuses 0 grep -acFf <(echo "$secrets"; cut -d'"' -f12 /disk/bucket.json) visible >/dev/null
  test -z "$(find $home /root /etc/troika /var/lib/troika /tmp -name invitation.json)"
}

# $1 is the expected cluster state: `whole`, or `degraded` if one host is down.
check_host() {
  if [[ $1 == whole ]]; then operator cluster --check; else refuses degraded operator cluster --check; fi
  refuses 0 grep -c "different tokens" said >/dev/null
  backup_works
  keeps_secrets
}
