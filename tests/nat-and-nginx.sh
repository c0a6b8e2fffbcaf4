#!/usr/bin/env bash
# Unites two stores that both have data in buckets without versioning: "home", a server behind NAT,
# and "hub", a cluster of three of which only nginx on port 443 can be reached.
#
# rclone, restic and aws-cli write, overwrite and delete at both during the join, while the line is
# cut and all servers are killed. Both sites must end with what the clients were acknowledged, also
# after home was removed and has returned. Deleted buckets must free their space on every disk, and
# home must be able to leave. The exit code is 0 only if all of that holds.
#
# Needs root, 4 GB in TMPDIR, cairn, nginx, rclone, restic 0.17 or later, aws, curl, jq, openssl,
# nft, ip, tc, pgrep, unshare and nsenter. CAIRN and NGINX can name the first two. KEEP=1 keeps the data
# and the logs. All servers and clients run in new network namespaces.
# `cargo xtask test --long nat` installs the programs and runs this script.
set -Eeuo pipefail
shopt -s inherit_errexit

if [[ ${1:-} != --inside ]]; then
  exec unshare --net bash "$0" --inside
fi

readonly PATIENCE=240
readonly SITES=(home hub)
readonly SERVERS=(home hub1 hub2 hub3)
readonly BUCKETS=(home-files home-restic hub-files hub-restic)
readonly HUB_IP=198.51.100.2
declare -rA URL=([home]=http://127.0.0.1:9000 [hub]=https://$HUB_IP)
declare -rA OTHER=([home]=hub [hub]=home)
declare -rA PORT=([home]=9000 [hub1]=9001 [hub2]=9002 [hub3]=9003)
declare -A pid=() allocated_before=() data_before=()
clients=()

# --- Helpers

say() {
  printf '%4ds  %s\n' "$SECONDS" "$*"
}

fail() {
  say "FAILED: $*" >&2
  exit 1
}

eventually() {
  local deadline=$((SECONDS + PATIENCE))
  until "$@" > attempt.out 2>&1; do
    ((SECONDS < deadline)) || fail "$*: $(cat attempt.out)"
    sleep 1
  done
}

kill_tree() {
  local child
  kill -STOP "$1" || return 0
  for child in $(pgrep -P "$1"); do
    kill_tree "$child"
  done
  kill -9 "$1"
}

clean_up() {
  local status=$? job
  trap - ERR
  set +e
  ((status == 0)) || tail -n 5 ./*.log
  for job in $(jobs -p); do
    kill_tree "$job"
    wait "$job"
  done 2> /dev/null
  if [[ -n ${KEEP:-} ]]; then
    say "kept $work"
  else
    rm -rf "$work"
  fi
}

prepare() {
  local program
  for program in "${CAIRN:=cairn}" "${NGINX:=nginx}" rclone restic aws curl jq openssl nft ip tc pgrep; do
    command -v "$program" > /dev/null || fail "$program is missing"
  done
  cairn=$(realpath "$(command -v "$CAIRN")")
  nginx=$(realpath "$(command -v "$NGINX")")
  work=$(mktemp -d)
  cd "$work"
  trap clean_up EXIT
  trap 'fail "line $LINENO, in ${FUNCNAME[*]}"' ERR
}

set_environment() {
  # nginx would take NGINX for a list of inherited sockets.
  unset NGINX "${!AWS_@}" "${!CAIRN_@}" "${!RCLONE_@}" "${!RESTIC_@}"
  unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
  export {CAIRN_ROOT_ACCESS_KEY,AWS_ACCESS_KEY_ID}=rootadmin
  export {CAIRN_ROOT_SECRET_KEY,AWS_SECRET_ACCESS_KEY,RESTIC_PASSWORD}=correct-horse
  export {AWS_CONFIG_FILE,AWS_SHARED_CREDENTIALS_FILE,RCLONE_CONFIG}=/dev/null
  export AWS_DEFAULT_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true AWS_MAX_ATTEMPTS=1 LC_ALL=C
}

# --- Programs at a site, which is the first argument. Those at the hub go through nginx.

at() {
  nsenter --net --target "${pid[net-$1]}" "${@:2}"
}

site_at() {
  at "$1" "$cairn" site --endpoint "${URL[$1]}" --cacert cert.pem "${@:2}"
}

aws_at() {
  at "$1" aws --endpoint-url "${URL[$1]}" --ca-bundle cert.pem "${@:2}"
}

rclone_at() {
  at "$1" rclone --quiet --ca-cert cert.pem --retries 1 --low-level-retries 1 \
    --s3-provider Other --s3-endpoint "${URL[$1]}" --s3-no-check-bucket \
    --s3-access-key-id "$AWS_ACCESS_KEY_ID" --s3-secret-access-key "$AWS_SECRET_ACCESS_KEY" "${@:2}"
}

# The second argument is the site that has created the repository.
restic_at() {
  at "$1" timeout "$PATIENCE" restic --quiet --no-cache --cacert cert.pem \
    --repo "s3:${URL[$1]}/$2-restic" "${@:3}"
}

# --- The network. The namespace of the script is the router between those of the sites.

has_own_namespace() {
  [[ ! /proc/$1/ns/net -ef /proc/$$/ns/net ]]
}

add_network() {
  local site=$1 subnet=$2
  unshare --net sleep infinity &
  pid[net-$site]=$!
  eventually has_own_namespace "${pid[net-$site]}"
  ip link add name "to-$site" type veth peer name eth0 netns "${pid[net-$site]}"
  ip address add "$subnet.1/24" dev "to-$site"
  ip link set "to-$site" up
  at "$site" ip address add "$subnet.2/24" dev eth0
  at "$site" ip link set eth0 up
  at "$site" ip link set lo up
}

build_network() {
  add_network home 192.168.7
  add_network hub "${HUB_IP%.*}"
  at home ip route add default via 192.168.7.1
  echo 1 > /proc/sys/net/ipv4/ip_forward
  nft -f - << END
table ip router {
  chain out {
    type nat hook postrouting priority 100
    oifname "to-hub" masquerade random
  }
  chain cut {
    type filter hook forward priority -1
  }
  chain pass {
    type filter hook forward priority 0
    policy drop
    ct state established accept
    iifname "to-home" tcp dport 443 accept
  }
}
END
}

limit_downlink() {
  tc qdisc replace dev to-home root tbf rate "$1" burst 64k latency 300ms
}

cut_line() {
  nft add rule ip router cut drop
  say "the line is cut"
}

mend_line() {
  nft flush chain ip router cut
  say "the line is back"
}

configure_nginx() {
  openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=hub -keyout key.pem -out cert.pem \
    -addext "subjectAltName=IP:$HUB_IP" -addext basicConstraints=critical,CA:FALSE 2> openssl.out
  cat > nginx.conf << END
daemon off;
master_process off;
user root;
pid nginx.pid;
events {}
http {
  access_log access.log;
  $(printf '%s_temp_path nginx-temp;\n' client_body proxy fastcgi uwsgi scgi)
  upstream cairn {
    server 127.0.0.1:${PORT[hub1]};
    server 127.0.0.1:${PORT[hub2]};
    server 127.0.0.1:${PORT[hub3]};
  }
  server {
    listen 443 ssl;
    ssl_certificate cert.pem;
    ssl_certificate_key key.pem;
    client_max_body_size 0;
    ignore_invalid_headers off;
    proxy_http_version 1.1;
    location / {
      proxy_pass http://cairn;
      proxy_request_buffering off;
      proxy_buffering off;
      proxy_set_header Host \$http_host;
    }
    location = /v1/site/tunnel {
      proxy_pass http://cairn;
      proxy_set_header Host \$http_host;
      proxy_set_header Upgrade \$http_upgrade;
      proxy_set_header Connection upgrade;
    }
  }
}
END
}

# --- The servers

start_process() {
  local name=$1 site=$2
  nsenter --net --target "${pid[net-$site]}" "${@:3}" >> "$name.log" 2>&1 &
  pid[$name]=$!
}

start_server() {
  local server=$1 options=()
  case $server in
    hub1) options=(--advertise 127.0.0.1:9101 --failure-domain node) ;;
    hub?) options=(--advertise "127.0.0.1:910${server#hub}" --token-file "$server.token") ;;
  esac
  start_process "$server" "${server%[1-3]}" "$cairn" server "$work/$server" \
    --listen "127.0.0.1:${PORT[$server]}" --console off --sites "${options[@]}"
}

start_servers() {
  local server
  for server in "${SERVERS[@]}"; do
    start_server "$server"
  done
}

servers_are_ready() {
  local server
  for server in "${SERVERS[@]}"; do
    at "${server%[1-3]}" "$cairn" health --writes --dir "$server" || return 1
  done
}

hub_has_three_voters() {
  at hub curl -sSf "http://127.0.0.1:${PORT[hub1]}/metrics" | grep -x 'cairn_raft_voters 3'
}

kill_servers() {
  local server victims=()
  for server in "${SERVERS[@]}"; do
    kill -0 "${pid[$server]}" || fail "$server has ended by itself"
    victims+=("${pid[$server]}")
  done
  {
    kill -9 "${victims[@]}"
    wait "${victims[@]}" || true
  } 2> /dev/null
  say "all servers are killed"
}

has_state() {
  site_at "$1" list | tee sites.log | grep "this site, $2"
}

has_sent_everything() {
  has_state "$1" ready && grep -P "^${OTHER[$1]}\t.*\t0\t0\t0s\t.*\tconnected" sites.log
}

join_home() {
  site_at hub token "$@" | site_at home join --name home
}

# --- The clients. Each request adds a line to the ledger: the key, its SHA-256 or "absent",
# "acknowledged" or "failed", and the client.

random_file() {
  head -c "$2" /dev/urandom > "$1"
}

checksums() (
  cd "$1"
  find . -type f -printf '%P\n' | sort | xargs -r sha256sum
)

record() {
  local client=$1 key=$2 content=$3
  if "${@:4}" >> "$client.log" 2>&1; then
    echo "$key $content acknowledged $client" >> ledger
  else
    echo "$key $content failed $client" >> ledger
    return 1
  fi
}

put() {
  local site=$1 tool=$2 key=$3 size=$4
  local body=$site-$tool.body sum
  random_file "$body" "$size"
  sum=$(sha256sum "$body" | cut -d ' ' -f 1)
  case $tool in
    aws) record "$site-aws" "$key" "$sum" aws_at "$site" s3 cp --no-progress "$body" "s3://$key" ;;
    rclone) record "$site-rclone" "$key" "$sum" rclone_at "$site" copyto --ignore-times "$body" ":s3:$key" ;;
  esac
}

delete() {
  local site=$1 tool=$2 key=$3
  case $tool in
    aws) record "$site-aws" "$key" absent aws_at "$site" s3 rm "s3://$key" ;;
    rclone) record "$site-rclone" "$key" absent rclone_at "$site" deletefile ":s3:$key" ;;
  esac
}

# Each round has keys of its own, so that no later write can hide a lost one. It overwrites and
# deletes keys of the round before. Requests can fail while the servers are down.
file_round() {
  local site=$1 tool=$2 round=$3
  local prefix=$site-files/$tool sizes=(1K 200K 8K 300K)
  put "$site" "$tool" "$prefix/$round-kept" "${sizes[round % 4]}" || sleep 1
  put "$site" "$tool" "$prefix/$round-deleted" "${sizes[round % 4]}" || sleep 1
  put "$site" "$tool" "$prefix/$((round - 1))-kept" "${sizes[round % 3]}" || sleep 1
  delete "$site" "$tool" "$prefix/$((round - 1))-deleted" || sleep 1
}

# Notes the checksums of the source under the ID of the snapshot.
back_up() {
  local site=$1 owner=$2 snapshot
  random_file "source-$owner/changing" 500K
  snapshot=$(restic_at "$site" "$owner" backup --json "source-$owner" | jq -er '.snapshot_id // empty')
  checksums "source-$owner" > "snapshots-$owner/$snapshot"
}

# restic repeats its requests, so its commands must succeed even across a restart.
restic_round() {
  local site=$1 snapshots=("snapshots-$1"/*)
  back_up "$site" "$site"
  restic_at "$site" "$site" forget --prune "${snapshots[0]##*/}"
  rm "${snapshots[0]}"
}

run_client() {
  local site=$1 tool=$2 round
  for ((round = 1; ; round++)); do
    case $tool in
      restic) restic_round "$site" ;;
      *) file_round "$site" "$tool" "$round" ;;
    esac
    [[ ! -e stop ]] || break
    sleep 2
  done
  echo "$site-$tool $round" >> rounds
}

start_clients() {
  local site tool
  for site in "${SITES[@]}"; do
    for tool in aws rclone restic; do
      run_client "$site" "$tool" >> "$site-$tool.log" 2>&1 &
      clients+=($!)
    done
  done
}

stop_clients() {
  local client
  touch stop
  for client in "${clients[@]}"; do
    wait "$client" || fail "a client has failed"
  done
  say "rounds: $(sort rounds | xargs)"
  say "requests: $(grep -c acknowledged ledger) acknowledged, $(awk '$3 == "failed"' ledger | wc -l) failed"
}

acknowledged_since() {
  local line=$1 client
  for client in {home,hub}-{aws,rclone}; do
    tail -n "+$((line + 1))" ledger | grep "acknowledged $client" || return 1
  done
}

let_clients_work() {
  eventually acknowledged_since "$(wc -l < ledger)"
}

# --- The checks

download() {
  local site=$1 bucket
  rm -rf download
  for bucket in "${BUCKETS[@]}"; do
    rclone_at "$site" copy ":s3:$bucket" "download/$bucket"
    aws_at "$site" s3api list-object-versions --bucket "$bucket" --output text \
      --query '[Versions, DeleteMarkers][].[Key, VersionId, IsLatest, ETag, Size, LastModified]'
  done > "$site.versions"
  checksums download > "$site.sums"
}

# A key must be as its last acknowledged request has left it, or as a failed one after that.
matches_ledger() {
  awk '
    FILENAME == "ledger" {
      if (!($1 in allowed)) allowed[$1] = "absent"
      allowed[$1] = ($3 == "acknowledged") ? $2 : allowed[$1] " " $2
      found[$1] = "absent"
      next
    }
    $2 ~ /-files\// { found[$2] = $1 }
    END {
      for (key in found) {
        if (index(allowed[key], found[key])) continue
        print key " is " found[key] ", expected: " allowed[key]
        wrong = 1
      }
      exit wrong
    }' ledger "$1.sums"
}

compare_sites() {
  local site
  eventually has_sent_everything home
  eventually has_sent_everything hub
  say "both sites show a lag of 0"
  for site in "${SITES[@]}"; do
    download "$site"
    matches_ledger "$site" || fail "$site differs from what the clients were acknowledged"
    site_at "$site" compare >> compare.log
  done
  diff home.sums hub.sums || fail "the contents of the sites differ"
  diff home.versions hub.versions || fail "the listings of the sites differ"
  say "$(wc -l < hub.sums) objects, $(du -sk download | cut -f 1) KiB: equal, and as acknowledged"
}

check_repository() {
  local site=$1 owner=$2 snapshot snapshots=("snapshots-$2"/*)
  restic_at "$site" "$owner" check --read-data
  restic_at "$site" "$owner" list snapshots | sort | diff - <(ls "snapshots-$owner")
  for snapshot in "${snapshots[@]}"; do
    rm -rf restored
    restic_at "$site" "$owner" restore --target restored "${snapshot##*/}"
    checksums "restored/source-$owner" | diff - "$snapshot"
  done
  say "$owner-restic at $site: checked, and all ${#snapshots[@]} snapshots restored"
}

refused_with() {
  local error=$1
  if "${@:2}" > refusal.log 2>&1; then
    fail "not refused: ${*:2}"
  fi
  grep -q "$error" refusal.log || fail "not refused with $error: ${*:2}"
}

has_buckets() {
  local names
  names=$(rclone_at "$1" lsf --dir-slash=false :s3:) && [[ $names == "$2" ]]
}

allocated_kib() {
  du -sk "$1/shards" | cut -f 1
}

segment_lengths() {
  find "$1/shards/segments" -ignore_readdir_race -type f -printf '%f %s\n'
}

# A server reserves space whenever it creates or extends a segment.
newly_reserved_kib() {
  segment_lengths "$1" |
    awk 'NR == FNR { before[$1] = $2; next } { added += $2 - before[$1] } END { print int(added / 1024) }' "$1.lengths" -
}

# du includes what a server has reserved in advance, which reads as zeros. The objects are random.
data_kib() {
  local bytes deadline=$((SECONDS + PATIENCE))
  # Compaction can remove a segment during the count.
  until bytes=$(find "$1/shards/segments" -type f -exec cat {} + | tr -d '\0' | wc -c); do
    ((SECONDS < deadline)) || fail "the segments of $1 cannot be read"
  done
  echo $((bytes / 1024))
}

# Each disk has a whole copy. Small shards wait for compaction, so a tenth of the data may stay.
space_is_back() {
  local server=$1 deleted_kib=$2 freed left
  freed=$((allocated_before[$server] - $(allocated_kib "$server")))
  # Tombstones and compaction can have needed a new segment.
  freed=$((freed + $(newly_reserved_kib "$server")))
  echo "$freed KiB freed"
  ((freed >= deleted_kib * 9 / 10)) || return 1
  left=$(data_kib "$server")
  echo "$left KiB left"
  ((left <= deleted_kib / 10))
}

# --- The steps

start_stores() {
  configure_nginx
  start_process nginx hub "$nginx" -p "$work" -e stderr -c "$work/nginx.conf"
  start_servers
  eventually at hub "$cairn" token hub1 -o hub2.token
  eventually at hub "$cairn" token hub1 -o hub3.token
  eventually servers_are_ready
  eventually hub_has_three_voters
}

fill_store() {
  local site=$1 name
  aws_at "$site" s3 mb "s3://$site-files"
  aws_at "$site" s3 mb "s3://$site-restic"
  put "$site" aws "$site-files/multipart" 9M
  for name in {aws,rclone}/0-{kept,deleted} to-overwrite to-delete contested; do
    put "$site" rclone "$site-files/$name" 300K
  done
  mkdir "source-$site" "snapshots-$site"
  random_file "source-$site/constant" 4M
  restic_at "$site" "$site" init > /dev/null
  back_up "$site" "$site"
  back_up "$site" "$site"
}

cut_and_kill() {
  cut_line
  let_clients_work
  kill_servers
  start_servers
  eventually servers_are_ready
  let_clients_work
  mend_line
}

# The slow line makes the first crash hit the copying from the hub. The second one comes when home
# is ready, and has begun to send its own buckets.
unite_under_load() {
  limit_downlink 2mbit
  start_clients
  let_clients_work
  join_home --name hub --address "${URL[hub]}"
  let_clients_work
  cut_and_kill
  has_state home uniting || fail "the crash has missed the join"
  limit_downlink 100mbit
  eventually has_state home ready
  cat sites.log
  cut_and_kill
  stop_clients
}

change_data_of_other_site() {
  local site=$1 owner=${OTHER[$1]}
  put "$site" aws "$owner-files/new" 1M
  put "$site" rclone "$owner-files/to-overwrite" 400K
  delete "$site" aws "$owner-files/to-delete"
  back_up "$site" "$owner"
}

# Home accepts writes only until it hears of its removal, so the line is cut meanwhile.
remove_and_return() {
  eventually has_sent_everything home
  eventually has_sent_everything hub
  cut_line
  site_at hub remove home
  change_data_of_other_site home
  change_data_of_other_site hub
  put hub rclone hub-files/contested 300K
  put home rclone hub-files/contested 300K
  mend_line
  eventually has_state home removed
  refused_with ServiceUnavailable aws_at home s3 cp cert.pem s3://home-files/refused
  join_home
}

# Each site deletes one bucket of its own, and one that came from the other site.
delete_buckets() {
  local site
  eventually has_sent_everything home
  eventually has_sent_everything hub
  for site in "${SITES[@]}"; do
    aws_at "$site" s3 rb --force "s3://${OTHER[$site]}-files" >> delete.log
    aws_at "$site" s3 rb --force "s3://$site-restic" >> delete.log
  done
  eventually has_buckets home ""
  eventually has_buckets hub ""
  say "the buckets are gone at both sites"
}

# The space comes back when the sessions of the gateways have ended, after about two minutes.
free_space() {
  local server deleted_kib
  deleted_kib=$(du -sk download | cut -f 1)
  for server in "${SERVERS[@]}"; do
    allocated_before[$server]=$(allocated_kib "$server")
    segment_lengths "$server" > "$server.lengths"
    data_before[$server]=$(data_kib "$server")
    say "$server before: ${allocated_before[$server]} KiB allocated, ${data_before[$server]} KiB of data"
  done
  delete_buckets
  for server in "${SERVERS[@]}"; do
    eventually space_is_back "$server" "$deleted_kib"
    say "$server after: $(allocated_kib "$server") KiB allocated, $(data_kib "$server") KiB of data"
  done
}

leave() {
  local site
  aws_at hub s3 mb s3://last
  put hub aws last/shared 300K
  eventually has_sent_everything hub
  site_at home leave
  site_at hub list | tee sites.log
  awk '$1 == "home" && !/removed/ { exit 1 }' sites.log || fail "the hub still counts on home"
  put home rclone last/only-home 1K
  put hub rclone last/only-hub 1K
  # Time for a change to arrive, if the stores still exchanged any.
  sleep 5
  for site in "${SITES[@]}"; do
    rclone_at "$site" cat :s3:last/shared | cmp - hub-aws.body
    rclone_at "$site" lsf :s3:last | diff - <(printf '%s\n' "only-$site" shared)
  done
  say "home has left: both stores keep their data, and write on their own"
}

prepare
set_environment
build_network
start_stores
fill_store home
fill_store hub

unite_under_load
compare_sites
check_repository hub home
check_repository home hub

remove_and_return
compare_sites
site_at hub conflicts hub-files | grep contested || fail "the conflict is not listed"
check_repository home home
check_repository hub hub

free_space
leave
say "all checks hold"
