#!/bin/bash
# curl.sh URL: writes and reads through a load balancer, and repeats nothing.
url=$1

call() {
  local token
  token=$(< token)
  answer=$(curl -sS --fail-with-body -m 20 ${token:+--oauth2-bearer "$token"} \
    "${@:2}" "$url$1" 2>&1) && return
  echo "error: $1: ${answer//[$'\r\n']/ }"
  return 1
}

expect() { if [[ $answer == $1 ]]; then echo ok write; else echo "wrong: read $answer, not $1"; fi; }

# An append shows whether nginx has made a write happen twice.
round_on_Keva() {
  call "/v1/storage/key/$key?ttl=300" -X PUT -d "$number" &&
    call /v1/storage/txn -d '{"then": [{"op": "append", "key": "'"$key"'", "value": "!"}]}' &&
    call "/v1/storage/key/$key" && expect "$number!"
}

round_on_etcd() {
  key=$(base64 <<< "$key")
  call /v3/kv/put -d '{"key": "'"$key"'", "value": "'"$key"'"}' &&
    call /v3/kv/range -d '{"key": "'"$key"'"}' && expect "*value\":\"$key*"
}

# Each round has its own key, because a write that has failed may still happen later.
for ((number = $(date +%s%3N); ; number++)); do
  key=${PWD##*/}/$INSTANCE/$number
  "round_on_$STORE"
  sleep 2
done
