# Runs one test stage as root on a machine started by trial.ts or power.ts, which pass the stage's name and
# arguments. Each stage is a function in one of the files sourced below.
set -Eeuo pipefail
test "$0" = /trial/guest.sh || { echo "This script installs services, so it runs only on a machine of the trials."; exit 1; }
trap 'echo "FAILED at $BASH_SOURCE:$LINENO: $BASH_COMMAND"; journalctl --no-pager -b -n 40 -u "troika*"' ERR
exec 2>&1
cd /trial
tokens=/var/lib/troika/variables.json

# Usage: refuses TEXT COMMAND... Asserts that the command fails and prints TEXT.
refuses() {
  local output
  if output=$("${@:2}" 2>&1); then echo "$output"; return 1; fi
  echo "$output"
  [[ $output == *"$1"* ]]
}
get() { curl -sS --fail-with-body --cacert /var/lib/troika/tls/ca.pem "https://queue.example.com:8443$1" "${@:2}"; }
ready() { get /readyz --retry 120 --retry-delay 1 --retry-all-errors 2>/dev/null; }
node() { /trial/node "$@"; }
troika() { runuser -u person -- sudo troika "$@"; }
troika-pool() { runuser -u person -- sudo troika-pool "$@"; }
version_of() { sed -n 's/^  "version": \(".*"\),$/\1/p' "/opt/packages/$1/lib/node_modules/troika/package.json" | grep .; }
server_runs() { get / | grep -Ff <(version_of "$1"); }
# Mounts the backup disk. $1 selects the disk if the scenario has several.
mount_backup() {
  mkdir -p /mnt/backup "/disk/backup${1-}"
  echo "/disk/backup${1-} /mnt/backup none bind,nofail 0 0" >>/etc/fstab
  systemctl daemon-reload
  mount /mnt/backup
}

source one-server.sh
source three-hosts.sh
source three-hosts-checks.sh
source names.sh
source production.sh

if ! id person &>/dev/null; then
  useradd --create-home person
  echo "person ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/person
fi
"$@"
echo "PASSED $1"
