#!/bin/sh
# Makes cluster-COMMIT.tar.gz by the program of a commit: the directories of n1, n2 and n3, of whom n3 joined later,
# while n4 left. All clocks are three years behind. From 0.4.0 on there are also a cursor of somebody who follows the
# bucket news, and two backups, of which the second has only what changed there. From 0.5.0 on there
# are also an export of all buckets, and the cursor of a subscriber that has read one key of its initial snapshot.
# From 0.6.0 on, the bucket leases has a counter and keys with a TTL, and the folder tokens has a session token, a causal
# context and a listing cursor, which carry the cluster's identity.
# From 0.7.0 on, there are a transfer limit and buckets with partition keys (orders), a full quota (limited) and keys
# with more writes than a replica remembers (busy-MODE). The file stopped-at has the nodes' last time, in Unix seconds.
# east and west are two more clusters, of one node each, with a one-way and a two-way mirror that both have a backlog.
# From 0.12.0 on, the bucket sessions has a default TTL and a permanent key, and an increment had an Idempotency-Key.
# guarded is a cluster of one node that stores its users, whose tokens are in the folder tokens.
# From this folder:
#   git worktree add /tmp/released COMMIT && (cd /tmp/released && npm run setup)
#   sh make-cluster.sh COMMIT /tmp/released/kv
set -e
released=$(realpath "$2")
name=cluster-$1.tar.gz
here=$PWD
folder=$(mktemp -d)
trap 'kill $(cat "$folder"/*.pid) 2>/dev/null || true; rm -r "$folder"' EXIT
cd "$folder"
export KV_ENDPOINTS=http://127.0.0.1:24801,http://127.0.0.1:24802
peers=n1=127.0.0.1:24811,n2=127.0.0.1:24812,n4=127.0.0.1:24814
kv() { "$released" -q "$@"; }
start() {
  faketime -f -1095d "$released" serve --id "n$1" --listen "127.0.0.1:2480$1" --peer-listen "127.0.0.1:2481$1" \
    --request-timeout-max-ms 2000 --peers "$2" --data "n$1" --pid-file "n$1.pid" >>"n$1.log" 2>&1 &
}
ready_at() { until curl -fs "$1/readyz" >/dev/null; do sleep 0.2; done; }
ready() { ready_at "http://127.0.0.1:2480$1"; }
# start_site NAME PORT OPTION…
start_site() {
  site=$1 port=$2
  shift 2
  faketime -f -1095d "$released" serve --id n1 --listen "127.0.0.1:$port" --peer-listen "127.0.0.1:$((port + 1))" \
    --peers "n1=127.0.0.1:$((port + 1))" --data "$site" --pid-file "n$site.pid" "$@" >>"$site.log" 2>&1 &
  ready_at "http://127.0.0.1:$port"
}
# end SIGNAL NUMBER-OR-SITE
end() {
  pid=$(cat "n$2.pid")
  kill "-$1" "$pid"
  while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done
}
# large LETTER BYTES
large() { yes "$1" | tr -d '\n' | head -c "$2"; }
# cursor QUERY
cursor() { curl -fs "http://127.0.0.1:24801/v1/changes/news$1" | sed 's/.*"cursor":"\([^"]*\)".*/\1/'; }

# None is ready before it has heard the others.
for number in 1 2 4; do start $number $peers; done
for number in 1 2 4; do ready $number; done
# Large values are stored apart from then on.
[ "$(kv --version)" = 0.1.0 ] || until kv upgrade status | grep -q "is final"; do sleep 0.2; done

kv bucket create carts --mode siblings --blind-writes sibling
kv bucket create jobs --mode strong
kv bucket create single --n 1
kv bucket create gone
kv put key value -b gone
kv bucket rm gone --yes
kv put text hello --content-type text/plain
kv put empty ''
kv put deleted value
kv put deleted-late value
kv put expired value --ttl 1
large a 20000 | kv put large -
large b 1000000 | kv put largest -
kv put one 1 -b single
kv put two 2 -b single
kv put both apples -b carts
kv put both pears -b carts
large c 20000 | kv put large - -b carts
large d 20000 | kv put large - -b carts
kv put merged left -b carts
kv put merged right -b carts
kv put job 1 -b jobs --if-absent
large e 20000 | kv put large - -b jobs
kv put done 1 -b jobs
extras= leases= mirrors= sessions=
case $(kv --version) in
  0.1.0 | 0.2.0 | 0.3.0) news= ;;
  0.4.0) news=yes ;;
  0.5.0) news=yes extras="export.jsonl cursor-in-snapshot" ;;
  0.6.0) news=yes leases=yes extras="export.jsonl cursor-in-snapshot tokens" ;;
  0.[789].0 | 0.1[01].0) news=yes leases=yes mirrors=yes extras="export.jsonl cursor-in-snapshot tokens stopped-at east west" ;;
  *) news=yes leases=yes mirrors=yes sessions=sessions extras="export.jsonl cursor-in-snapshot tokens stopped-at east west guarded" ;;
esac
if [ $news ]; then
  # Ten years, so that the cursor is not too old for whoever opens this.
  kv bucket create news --changes on --deletes-kept-seconds 316224000
  for key in changed deleted kept; do kv put $key before -b news; done
fi

start 3 $peers,n3=127.0.0.1:24813
until curl -s http://127.0.0.1:24803/readyz >/dev/null; do sleep 0.2; done
kv member add n3=127.0.0.1:24813 --wait --timeout 60000
kv member rm n4 --yes --wait --timeout 60000
end TERM 4
case $(kv --version) in
  0.1.0 | 0.2.0) ;;
  *)
    kv member set n1 --weight 2 --wait --timeout 60000
    kv bucket set single --n 2 --wait --timeout 60000
    ;;
esac

kv del deleted
kv put job 2 -b jobs --if-match '*'
context=$(kv get merged -b carts -o json | sed -n 's/.*"context": "\(.*\)".*/\1/p')
kv put merged whole -b carts --causal-context "$context"
if [ $news ]; then
  kv backup create whole
  cursor '' >cursor
  [ -z "$extras" ] || cursor '?limit=1' >cursor-in-snapshot
fi
if [ $leases ]; then
  keys=http://127.0.0.1:24801/v1/kv
  kv bucket create leases --mode strong
  for by in 3 4; do
    curl -fsS -X POST "$keys/leases/counter?increment=$by" -H "KV-Write-Id: add-$by" -H 'KV-Attempt: 1'
  done
  kv put lasting value -b leases --if-absent --ttl 315360000
  # It is never read, so its replicas still store the value after it has expired.
  kv put one-time secret -b leases --if-absent --ttl 10
  mkdir tokens
  curl -fsS -o /dev/null -w '%header{kv-session}' -H 'KV-Session: new' "$keys/default/text" >tokens/session
  curl -fsS -o /dev/null -w '%header{kv-context}' "$keys/carts/both" >tokens/context
  curl -fsS "$keys/single/?limit=1" | sed 's/.*"cursor":"\([^"]*\)".*/\1/' >tokens/listing
fi
if [ $mirrors ]; then
  kv plan limit 50MiB
  kv bucket create orders --partition-segments 2
  for key in user/1/a user/1/b user/1/c user/2/a; do kv put $key $key -b orders; done
  kv bucket create limited --quota-bytes 20000
  large q 20000 | kv put full - -b limited
  # A retry of a busy key's write needs replicas that have known its write ids for a minute since the rebalances.
  sleep 70
  for mode in lww siblings strong; do
    kv bucket create busy-$mode --mode $mode
    # Every fifth write is applied by its retry, as if the first attempt had been lost.
    for nth in $(seq 20); do
      curl -fsS -X PUT "$keys/busy-$mode/key" -d "$nth" -H 'Content-Type: text/plain' \
        -H "KV-Write-Id: put-$nth" -H "KV-Attempt: $((nth % 5 == 0 ? 2 : 1))"
    done
  done
  for nth in $(seq 20); do
    curl -fsS -X POST "$keys/busy-strong/counter?increment=$nth" -o /dev/null \
      -H "KV-Write-Id: add-$nth" -H "KV-Attempt: $((nth % 5 == 0 ? 2 : 1))"
  done
fi
if [ $sessions ]; then
  kv bucket create sessions --mode strong --ttl-seconds 60
  kv put permanent value -b sessions --ttl none
  curl -fsS -X POST "$keys/leases/keyed?increment=5" -o /dev/null -H 'Idempotency-Key: payment-17'
fi
# n2 misses the last writes, and n3 has no time to close its directory.
end TERM 2
kv del deleted-late
kv put text 'hello again' --content-type text/plain
large f 20000 | kv put large -
kv put both plums -b carts
kv del done -b jobs
if [ $news ]; then
  kv put changed after -b news
  kv del deleted -b news
fi
end KILL 3
end TERM 1

if [ $mirrors ]; then
  faketime -f -1095d date +%s >stopped-at
  # The mirrors store these addresses. The ports are below those that tests pick at random.
  east=http://127.0.0.1:11801 west=http://127.0.0.1:11803
  start_site east 11801
  start_site west 11803
  for site in $east $west; do until kv -e $site upgrade status | grep -q "is final"; do sleep 0.2; done; done
  kv -e $east bucket create one-way --mode strong
  kv -e $east bucket create two-way --mode siblings --blind-writes overwrite
  for key in changed deleted kept; do
    for bucket in one-way two-way; do kv -e $east put $key before -b $bucket; done
  done
  kv -e $east mirror add one-way --to $west
  kv -e $west mirror add one-way --from $east --wait --timeout 120000
  kv -e $east mirror add two-way --to $west --two-way
  kv -e $west mirror add two-way --from $east --two-way --wait --timeout 120000
  kv -e $east mirror verify two-way
  # Each site writes while the other is down.
  end TERM west
  for bucket in one-way two-way; do
    kv -e $east put changed east -b $bucket
    kv -e $east del deleted -b $bucket
  done
  end KILL east
  start_site west 11803
  kv -e $west put changed west -b two-way
  end TERM west
fi

if [ $sessions ]; then
  kv user add ada --role operator --users users.json >tokens/operator
  kv user add shop --role reader --buckets default --users users.json >tokens/reader
  KV_SECRET=$(large s 32) start_site guarded 11805 --users users.json
  kv -e http://127.0.0.1:11805 --token-file tokens/operator user import users.json
  kv -e http://127.0.0.1:11805 --token-file tokens/operator put text hello
  end TERM guarded
fi

pack() { tar --sort=name --owner=0 --group=0 --exclude=LOCK --exclude='LOG*' -f packed "$@"; }
pack -c n1 n2 n3
if [ $news ]; then
  for number in 1 2 3; do start $number $peers,n3=127.0.0.1:24813; done
  for number in 1 2 3; do ready $number; done
  kv backup create increment --since whole
  if [ "$extras" ]; then
    for bucket in default carts jobs single news $sessions; do kv ls -b $bucket -o jsonl; done >keys.jsonl
    kv export export.jsonl --keys keys.jsonl
  fi
  for number in 1 2 3; do end TERM $number; done
  pack -r cursor whole increment $extras
fi
gzip -9n <packed >"$here/$name"
