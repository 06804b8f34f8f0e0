# Usage: NODE=kv1 sh docker-compose.sh ACTION
set -eu
here=$(dirname "$0")

# The nodes have no capabilities, so nft runs in another container that shares the node's network.
apply_rules() {
  docker run --rm -i --network "container:$1" --cap-add NET_ADMIN \
    "${NFT_IMAGE:-nicolaka/netshoot:v0.13}" nft -f - <"$here/$2"
}

case $1 in
  partition)
    container=$(docker compose ps --quiet "$NODE")
    apply_rules "$container" partition.nft
    ;;
  heal)
    # A stopped container has lost its rules.
    container=$(docker compose ps --quiet "$NODE")
    if [ -n "$container" ]; then apply_rules "$container" heal.nft; fi
    ;;
  kill) docker compose kill "$NODE" ;;
  start) docker compose start "$NODE" ;;
  pause) docker compose pause "$NODE" ;;
  resume)
    container=$(docker compose ps --quiet --status paused "$NODE")
    if [ -n "$container" ]; then docker compose unpause "$NODE"; fi
    ;;
  *) echo "unknown action: $1" >&2 && exit 2 ;;
esac
