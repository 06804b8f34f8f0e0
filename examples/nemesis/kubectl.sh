# Usage: NODE=quorate-0 sh kubectl.sh ACTION
set -eu
here=$(dirname "$0")
helper='{.spec.ephemeralContainers[?(@.name=="nemesis")].name}'
running='{.status.ephemeralContainerStatuses[?(@.name=="nemesis")].state.running}'

# The members have no capabilities, so nft runs in an ephemeral container, which stays until its pod is deleted.
add_helper() {
  kubectl debug "$NODE" --container nemesis --image "${NFT_IMAGE:-nicolaka/netshoot:v0.13}" \
    --profile netadmin --custom "$here/kubectl-root.yaml" -- sleep infinity
}

apply_rules() {
  kubectl wait "pod/$NODE" --for "jsonpath=$running" --timeout 120s
  kubectl exec -i "$NODE" --container nemesis -- nft -f - <"$here/$1"
}

case $1 in
  partition)
    found=$(kubectl get pod "$NODE" --output "jsonpath=$helper")
    if [ -z "$found" ]; then add_helper; fi
    apply_rules partition.nft
    ;;
  heal)
    # A pod without the helper has never been partitioned.
    found=$(kubectl get pod "$NODE" --ignore-not-found --output "jsonpath=$helper")
    if [ -n "$found" ]; then apply_rules heal.nft; fi
    ;;
  # The StatefulSet recreates the pod immediately, so `start` only waits for it.
  kill) kubectl delete pod "$NODE" --now ;;
  start)
    kubectl wait "pod/$NODE" --for create --timeout 30s
    kubectl wait "pod/$NODE" --for condition=Ready --timeout 120s
    ;;
  *) echo "unknown action: $1" >&2 && exit 2 ;;
esac
