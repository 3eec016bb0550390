#!/usr/bin/env bash
# Compares dlnode's all-reduce with gloo's between network namespaces of this machine,
# each behind a link of a limited rate:
#
#   sudo bench/netns.sh [RATE [ARGUMENTS OF allreduce]]      RATE: 1gbit, 10gbit, ... (1gbit)
#   sudo bench/netns.sh 10gbit -rounds 5 -sizes 4MiB
#
#   NODES=4        namespaces, joined by a bridge
#   PYTHON=python3 an interpreter that has torch; empty leaves gloo out
#   UPLINK=100mbit two racks: the second half of the nodes has a bridge of its own, behind a shared link of this rate
#   BURST=         of the limit: at most so much is sent faster (4 frames, or above 400 Mbit/s those of 125 µs)
#   RUN=           a command that is run in bench/ instead of the comparison, with PLACES set
#                  for its ranks, as in RUN='go run ./exactness' NODES=2 bench/netns.sh 1gbit -processes 2
#
# Each end of each veth has a token bucket (tc tbf), so a link carries RATE in each
# direction. The kernel enforces the limit: if it has no tbf, this says so and
# ends. It counts the headers of Ethernet, IP and TCP as well, those of segments that are
# cut later among them: of packets of 1514 bytes, 1448 are payload, so that nobody can use
# more than 95.6 % of a link.
# All that is made is removed at the end, whatever that is.
set -euo pipefail

rate=${1:-1gbit}
shift || true
nodes=${NODES:-4} python=${PYTHON-python3}
here=$(cd "$(dirname "$0")" && pwd)
prefix=dlb$$

[ "$(id -u)" = 0 ] || { echo "netns.sh: namespaces take root" >&2; exit 1; }
case $rate in
*gbit) bits=${rate%gbit}G megabits=${rate%gbit}e3 ;;
*mbit) bits=${rate%mbit}M megabits=${rate%mbit} ;;
*) echo "netns.sh: $rate is no rate (want 100mbit, 1gbit, ...)" >&2; exit 2 ;;
esac
frames=$(awk "BEGIN { n = int($megabits * 125 / 8 / 1514); print (n > 4 ? n : 4) }")
burst=${BURST:-$((frames * 1514))}

cleanup() {
	for ((i = 0; i < nodes; i++)); do ip netns del "$prefix-$i" 2>/dev/null || true; done
	ip link del "$prefix" 2>/dev/null || true
	ip link del "$prefix.u" 2>/dev/null || true
	ip link del "$prefix.b" 2>/dev/null || true
}
trap cleanup EXIT
trap 'exit 130' INT TERM

limit() { # namespace (or ""), device and rate
	tc ${1:+-n "$1"} qdisc add dev "$2" root tbf rate "$3" burst "$burst" latency 100ms ||
		{ echo "netns.sh: this kernel has no tc tbf, so links cannot be limited here" >&2; exit 1; }
}

ip link add "$prefix" type bridge
ip link set "$prefix" up
if [ -n "${UPLINK:-}" ]; then
	ip link add "$prefix.b" type bridge
	ip link set "$prefix.b" up
	ip link add "$prefix.u" type veth peer name "$prefix.v"
	ip link set "$prefix.u" master "$prefix" up
	ip link set "$prefix.v" master "$prefix.b" up
	limit "" "$prefix.u" "$UPLINK"
	limit "" "$prefix.v" "$UPLINK"
fi
places=
for ((i = 0; i < nodes; i++)); do
	ns=$prefix-$i
	ip netns add "$ns"
	ip link add "$prefix.$i" type veth peer name eth0 netns "$ns"
	bridge=$prefix
	[ -z "${UPLINK:-}" ] || ((2 * i < nodes)) || bridge=$prefix.b
	ip link set "$prefix.$i" master "$bridge" up
	ip -n "$ns" addr add "10.77.0.$((i + 1))/24" dev eth0
	# Packets that fit into the burst are not cut into frames, which saves much CPU time.
	[ -n "${BURST:-}" ] || ip -n "$ns" link set eth0 gso_max_segs $((frames - 2))
	ip -n "$ns" link set eth0 up
	ip -n "$ns" link set lo up
	limit "$ns" eth0 "$rate"
	limit "" "$prefix.$i" "$rate"
	places+=${places:+,}"ip netns exec $ns=10.77.0.$((i + 1))"
done

cd "$here"
if [ -n "${RUN:-}" ]; then
	# shellcheck disable=SC2086 # a command of several words
	PLACES=$places $RUN "$@"
	exit
fi
go run ./allreduce -places "$places" -nic eth0 -rate "$bits" -worlds "$nodes" -python "$python" -sizes 4MiB,64MiB -seconds 3 "$@"
