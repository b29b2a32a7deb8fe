# Stages for names.ts. The hosts communicate over 10.0.0.0/24, but the pool and the client can reach only
# 10.1.0.0/24.
names=(queue.example.com queue2.example.com queue3.example.com)
named_url=https://${names[0]}:8443,https://${names[1]}:8443,https://${names[2]}:8443
public_address() { echo "10.1.0.${HOSTNAME#machine-}"; }
add_public_address() { ip address add "$(public_address)/24" dev host0; }

leave_private_network() {
  systemctl stop systemd-networkd.socket systemd-networkd
  ip address flush dev host0
  add_public_address
  refuses unreachable ip route get 10.0.0.1
}

# Points DNS names at this machine. The arguments are 1-based indexes into `names`.
point_names() {
  for nth in "$@"; do
    { grep -vF " ${names[nth - 1]}" /disk/names; echo "$(public_address) ${names[nth - 1]}"; } >/disk/names.new
    mv /disk/names.new /disk/names
  done
}

# The server starts with one name, and adds the others later.
named_server() {
  use-packages current
  use_dns
  add_public_address
  point_names 1 2 3
  mount_backup "-$HOSTNAME"
  operator hosts install --public-name "${names[0]}" --variables /disk/bucket.json --backup-to /mnt/backup
  operator hosts install "${names[@]/#/--public-name=}"
  operator circuits add mul --wasm /trial/mul.wasm --zkey /trial/mul.groth16.zkey --public p
  operator circuits add blocks --external
  for role in gpu-1=prover app=submitter; do
    hand_out "${role%=*}" "${role#*=}"
    send "${role%=*}"
  done
  tell_client "$named_url"
}

# Creates a token named $1 with role $2, and checks the URL that comes with it.
hand_out() {
  operator token "$1" "$2" --out "$1"
  test "$(cat "$home/$1/url")" = "$named_url"
}

# Waits until the pool's latest address check matches $1. On a timeout, prints all of its checks.
pool_logs() {
  local checks='journalctl -u troika-pool | grep "checked addresses"'
  timeout 90 bash -c "until $checks | tail -n 1 | grep -E '$1'; do sleep 1; done" || { eval "$checks"; false; }
}

pool_is_warned() {
  pool_logs "unreachable=https://10.0.0.*10.0.0.*10.0.0.* hosts=1"
  troika-pool --install /etc/troika/pool 2>&1 | tee said
  grep -qF "this pool can reach only one host" said
  refuses 0 grep -c "can reach the cluster at .*10.0.0" said >/dev/null
}

# `accept` gives the client the addresses that the installer prints, so this also checks those.
check_unchanged() {
  NODE_EXTRA_CA_CERTS=$home/app/ca.pem node traffic.mjs check
  sha256sum --check --quiet kept
  test "$(cat /disk/addresses)" = "$named_url"
  test "$(systemctl show --value -p NRestarts troika-pool client | grep -cx 0)" = 2
}

# Checks that the latest backup records the address of each given machine.
backup_lists() { for machine in "$@"; do grep -qF "https://$(address_of "$machine"):8443" /mnt/backup/server.json; done; }

backup_records() {
  last_backup
  backup_lists "$@"
}

# Restores from the backup of machine $1.
restore_names() {
  use-packages current
  use_dns
  add_public_address
  mount_backup "-$1"
  cp /disk/accepted-before-backup /disk/accepted
  operator hosts install --restore /mnt/backup --reuse-bucket --backup-to /mnt/backup
  point_names 1 2 3
  hand_out restored submitter
}
