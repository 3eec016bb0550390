#!/usr/bin/env bash
# Measures what the frozen base of a LoRA run costs. It needs Linux, root and iproute2, and works in the current directory.
#
#   base.sh train DLNODE MODEL GB THREADS [WORDS]   memory and disk space of a run, its resumption and its uses, under a cgroup limit
#   base.sh speed DLNODE MODEL GB THREADS [WORDS]   only the run, with three steps; the seconds of each, of which the first is a warm-up
#   base.sh start DLNODE MODEL GB THREADS           seconds until the first step begins, and of each checkpoint
#   base.sh join DLNODE MODEL NODES MBIT            seconds and bytes until each of some nodes that join together has the base
#
# The job is that of 'dlnode init' with steps of one chat, which has WORDS tokens and a few for its template.
set -euo pipefail
dlnode=$2 model=$3
published=$(du -bLc "$model"/*.safetensors | tail -1 | cut -f1)

write_job() { # WORDS CHATS
  for i in $(seq "$2"); do
    echo "{\"prompt\": \"$i\", \"completion\": \"$(printf ' the%.0s' $(seq "$1"))\"}"
  done >chats.jsonl
  "$dlnode" init chats.jsonl --from "$model" -o - 2>init.log |
    sed -E '/^(validation|early_stopping):/d; s/^batch:.*/batch: 1/; s/^epochs:.*/epochs: 1/; s/^optimizer:.*/optimizer: adamw/' >job.yaml
}

ratio() { awk "BEGIN { printf \"%.3f\", $1 / $published }"; }

limited() { # LABEL ARGUMENTS...
  # shellcheck disable=SC2016 # the inner shell expands them
  sh -c 'echo $$ >"$0/cgroup.procs" && exec "$@"' "$group" \
    time -f "$1: peak %M KiB, %U s user, %S s system" sh -c '"$@" >>train.log 2>&1' sh "$dlnode" "${@:2}"
}

first_run() { # CHATS GB THREADS WORDS [EVERY_STEPS]
  group=/sys/fs/cgroup/dlnode-base-$$ limit=memory.max
  if [ -d /sys/fs/cgroup/memory ]; then
    group=/sys/fs/cgroup/memory$(sed -n 's/.*:memory://p' /proc/self/cgroup)/dlnode-base-$$ limit=memory.limit_in_bytes
  fi
  mkdir "$group"
  trap 'rmdir "$group"' EXIT
  echo $(($2 * 1000000000)) >"$group/$limit"
  write_job "${4:-470}" "$1"
  sed -i "s/^checkpoint: {/&${5:+every_steps: $5, }/" job.yaml
  began=$EPOCHREALTIME
  limited train run --name a --dir run --threads "$3" job.yaml
  echo "run directory: $(ratio "$(du -bs run | cut -f1)") times the published weights"
}

speed() { # GB THREADS WORDS
  first_run 3 "$@"
  sed -nE '/"kind":"update"/s/.*"ms":([0-9.]+).*/\1/p' run/journal.jsonl | awk '{ printf "step %d: %.2f s\n", NR, $1 / 1000 }'
}

start() { # GB THREADS
  first_run 3 "$1" "$2" 4 1
  first=$(date +%s.%N -d "$(sed -nE '/"kind":"view"/{s/.*"time":"([^"]+)".*/\1/p;q}' run/journal.jsonl)")
  awk "BEGIN { printf \"the first step began after %.1f s\n\", $first - $began }"
  sed -nE '/"kind":"checkpoint"/s/.*"step":([0-9]+).*"ms":([0-9]+).*/checkpoint of step \1: \2 ms/p' run/journal.jsonl
}

train() { # GB THREADS WORDS
  first_run 1 "$@"
  sed -i 's/^epochs:.*/epochs: 2/' job.yaml
  limited resume run --name a --dir run --threads "$2" job.yaml
  echo "after a second epoch: $(ratio "$(du -bs run | cut -f1)") times"
  limited generate generate run --chat Hello --max-tokens 2
  limited "export --adapter" export run --adapter adapter/
  limited "export to GGUF" export run tuned.gguf --dtype q8_0
}

join() { # NODES MBIT
  net=dlnode-base-$$ nodes=$1
  trap 'kill $(jobs -p); wait; for i in hub $(seq 0 "$nodes"); do ip netns delete "$net-$i"; done' EXIT
  ip netns add "$net-hub"
  ip -n "$net-hub" link add name switch up type bridge
  for i in $(seq 0 "$nodes"); do
    ip netns add "$net-$i"
    ip -n "$net-hub" link add name "port$i" up master switch type veth peer name eth0 netns "$net-$i"
    printf '%s\n' "address add 10.79.0.$((i + 1))/24 dev eth0" "link set eth0 up" "link set lo up" | ip -n "$net-$i" -batch -
    tc -n "$net-$i" qdisc add dev eth0 root tbf rate "$2mbit" burst 128kb latency 50ms
    tc -n "$net-hub" qdisc add dev "port$i" root tbf rate "$2mbit" burst 128kb latency 50ms
  done
  write_job 10 8
  export DLNODE_SECRET=$RANDOM$RANDOM$RANDOM-only-for-this-measurement
  ip netns exec "$net-0" "$dlnode" run --listen --bind 10.79.0.1:7946 --dir first --min-nodes $((nodes + 2)) job.yaml >first.log 2>&1 &
  until compgen -G 'first/checkpoints/*/000000000000' >/dev/null; do sleep 1; done
  SECONDS=0
  for i in $(seq "$nodes"); do
    ip netns exec "$net-$i" "$dlnode" join 10.79.0.1 --bind "10.79.0.$((i + 1)):7946" --name "n$i" --dir "n$i" --threads 1 >"n$i.log" 2>&1 &
  done
  counter() { ip netns exec "$net-$1" cat "/sys/class/net/eth0/statistics/$2_bytes"; }
  received() { # PERCENT; prints the time and the bytes when node 1 has that much
    until (($(counter 1 rx) >= published * $1 / 100)); do sleep 0.1; done
    echo "$EPOCHREALTIME $(counter 1 rx)"
  }
  echo "$(received 1) $(received 95)" | awk '{ printf "node 1 receives %.0f Mbit/s\n", ($4 - $2) * 8e-6 / ($3 - $1) }'
  for i in $(seq "$nodes"); do
    until compgen -G "n$i/*/*/checkpoints" >/dev/null; do sleep 0.5; done
    echo "node $i: at most $SECONDS s, received $(ratio "$(counter "$i" rx)") times the published weights"
  done
  echo "the first node sent $(ratio "$(counter 0 tx)") times the published weights"
}

"$1" "${@:4}"
