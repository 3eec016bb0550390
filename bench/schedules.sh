#!/usr/bin/env bash
# Compares the ring all-reduce with the automatic choice of a schedule, on eight emulated machines.
#
#   bench/schedules.sh DLNODE [MBIT_PER_SECOND]
#
# Each machine is a network namespace whose link is limited in both directions, to 100 Mbit/s by default. The links
# have no added latency. The script needs Linux, root and iproute2.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin

program=$(realpath "$1")
rate=${2:-100}
switch=schedules$$ # the namespace of the bridge and of the client
port=7950
DLNODE_SECRET=$("$program" secret)
export DLNODE_SECRET

namespaces=()
processes=()
finish() {
	[ ${#processes[@]} = 0 ] || kill "${processes[@]}" || true # a worker may have failed
	wait
	for namespace in "${namespaces[@]}"; do
		ip netns delete "$namespace"
	done
}
trap finish EXIT

add_namespace() {
	ip netns add "$1"
	namespaces+=("$1")
	ip -n "$1" link set lo up
}

limit() { # NAMESPACE DEVICE
	tc -n "$1" qdisc add dev "$2" root tbf rate "${rate}mbit" burst 32kb latency 100ms
}

add_namespace "$switch"
ip -n "$switch" link add br0 type bridge
ip -n "$switch" address add 10.79.0.250/24 dev br0
ip -n "$switch" link set br0 up

workers=
for i in {1..8}; do
	machine=$switch-$i
	add_namespace "$machine"
	ip -n "$switch" link add "v$i" type veth peer name eth0 netns "$machine"
	ip -n "$switch" link set "v$i" master br0 up
	ip -n "$machine" address add "10.79.0.$i/24" dev eth0
	ip -n "$machine" link set eth0 up
	limit "$machine" eth0
	limit "$switch" "v$i"

	ip netns exec "$machine" "$program" bench worker --threads 1 --bind "10.79.0.$i:$port" >/dev/null &
	processes+=($!)
	until [[ $(ip netns exec "$machine" ss -ltn) == *":$port"* ]]; do
		kill -0 $! # it fails if the worker has ended
		sleep 0.1
	done
	workers+=,10.79.0.$i:$port
done

ip netns exec "$switch" "$program" bench allreduce --workers "${workers#,}" --kinds train --transport tcp \
	--all-reduce ring,auto --sizes 4KiB,256KiB,4MiB --time 2s --rate "${rate}M"
