# Usage: NODE=kv1.example.com sh ssh.sh ACTION
set -eu
here=$(dirname "$0")

# There is no terminal, so neither ssh nor sudo can ask for a password.
remote() {
  ssh -o BatchMode=yes -o ConnectTimeout=10 -- "$NODE" "$1"
}

case $1 in
  partition) remote 'sudo -n nft -f -' <"$here/partition.nft" ;;
  heal) remote 'sudo -n nft -f -' <"$here/heal.nft" ;;
  # Without the stop, systemd would restart the node after three seconds.
  kill) remote 'sudo -n systemctl kill --signal KILL quorate && sudo -n systemctl stop quorate' ;;
  start) remote 'sudo -n systemctl start quorate' ;;
  pause) remote 'sudo -n systemctl kill --signal STOP quorate' ;;
  resume) remote 'if systemctl is-active --quiet quorate; then sudo -n systemctl kill --signal CONT quorate; fi' ;;
  *) echo "unknown action: $1" >&2 && exit 2 ;;
esac
