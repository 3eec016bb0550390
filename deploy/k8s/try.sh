#!/usr/bin/env bash
# Trains on a real cluster while pods come, go, die and freeze, from one command (try-command.sh), as StatefulSet and as Job, and
# compares each model with that of one process on this machine.
#
#	make k8s KUBECTL='kubectl --context kind-kind'     # any cluster whose machines have the image dlnode:latest and reach the data
#	make k8s K8S=DIR                                   # a control plane for one machine, in the directory DIR
#
# DIR/up.sh has the commands up, pv, seed, image and down. The cluster is started if it is not running, and then ended again; its pods
# get MNIST from DLNODE_DATA. EPOCHS is how long to train, WHAT which of command, statefulset and job.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
dlnode=${DLNODE:-$PWD/../../bin/dlnode}
epochs=${EPOCHS:-30}
K8S=${K8S:-}

started= # a cluster that has to be ended

say() { printf '%s  %s\n' "$(date -u +%T)" "$*"; }
fail() { say "FAILED: $*"; k get pods -o wide || true; exit 1; }
if [ -n "$K8S" ]; then
	[ -x "$K8S/bin/kubelet" ] || { echo "no control plane in K8S=$K8S: $K8S/bin/kubelet is missing; its README says how to build it" >&2; exit 2; }
	export DLNODE_DATA=${DLNODE_DATA:-${DLNODE_TEST_DATA:-}}
	[ -d "$DLNODE_DATA/mnist" ] || { echo "DLNODE_DATA=$DLNODE_DATA has no directory mnist, and the pods can't download it" >&2; exit 2; }
	KUBECTL="nsenter --net=/run/netns/k8s $K8S/bin/kubectl --kubeconfig $K8S/run/admin.conf"
elif [ -z "${KUBECTL:-}" ]; then
	echo "which cluster? K8S=DIR for a control plane on this machine, or KUBECTL='kubectl --context NAME'" >&2
	exit 2
fi
export KUBECTL
k() { $KUBECTL "$@"; }

name=dlnode-try
work=$(mktemp -d "$PWD/try.XXXXXX") # kustomize wants relative paths
tidy() {
	k delete -k "$work" --ignore-not-found --wait=false >/dev/null 2>&1 || true
	k delete pvc -l "app.kubernetes.io/name=$name" --wait=false >/dev/null 2>&1 || true
	rm -rf "$work"
	[ -z "$started" ] || "$K8S/up.sh" down >/dev/null 2>&1 || say "$K8S/up.sh down has failed"
}
trap tidy EXIT

# until_true SECONDS WHAT COMMAND...
until_true() {
	local end=$((SECONDS + $1)) what=$2
	shift 2
	until "$@"; do
		[ $SECONDS -lt $end ] || fail "not in time: $what"
		sleep 1
	done
	say "$what"
}
running() { k get pods -l "app.kubernetes.io/name=$name" --field-selector status.phase=Running -o 'jsonpath={range .items[*]}{.metadata.name}{"\n"}{end}'; }
status() { # of the run, from any pod that answers
	local pod
	for pod in $(running); do
		timeout 20 $KUBECTL exec "$pod" -- /dlnode status --addr "$name:7947" --events 0 2>/dev/null && return
	done
	return 1
}
nodes() { status | grep -qE "^view .* $1 nodes?,"; }
step() { status | sed -n 's/^progress .*step \([0-9]*\).*/\1/p'; }
beyond() { local s; s=$(step) && [ "${s:-0}" -gt "$1" ]; }
coordinator() { status | sed -n 's/^view .*coordinator //p'; }

# apply DIR: one of the kustomizations with the job of this try, in which all pods train
apply() {
	cat >"$work/kustomization.yaml" <<-T
	resources: [../$1]
	nameSuffix: -try
	configMapGenerator:
	  - {name: dlnode, behavior: replace, files: [job.yaml]}
	patches:
	  - target: {kind: StatefulSet|Job}
	    patch: |
	      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --no-standby}
	      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --ephemeral=} # this try has no bucket
	      - {op: add, path: /spec/template/spec/tolerations, value: [{key: dlnode-try, operator: Exists}]}
	T
	k apply -k "$work" >/dev/null
	say "applied $1 with $(grep epochs "$work/job.yaml")"
}
# same PLACE: the model in a directory is the expected one
same() {
	local got
	got=$("$dlnode" checkpoint ls --json "$2" | sed -n 's/.*"model_sha256": "\(.*\)".*/\1/p' | tail -n 1)
	[ "$got" = "$want" ] || fail "$1: the model's SHA-256 is $got, want $want"
	say "$1: model SHA-256 $got, as expected"
}

statefulset() {
	apply statefulset
	until_true 600 "3 pods train" nodes 3
	say "their addresses: $(k get pods -l "app.kubernetes.io/name=$name" -o 'jsonpath={.items[*].status.podIPs[*].ip}'); zones: $(status | sed -nE 's/.*:7947 +([^ ]+) .*/\1/p' | tr '\n' ' ')"
	k scale statefulset $name --replicas=5 >/dev/null
	until_true 600 "scaled to 5" nodes 5
	k scale statefulset $name --replicas=2 >/dev/null
	until_true 600 "scaled to 2" nodes 2
	k scale statefulset $name --replicas=0 >/dev/null
	until_true 300 "scaled to 0" test -z "$(k wait --for=delete pod -l "app.kubernetes.io/name=$name" --timeout=280s >&2; running)"
	k scale statefulset $name --replicas=3 >/dev/null
	until_true 600 "scaled to 3, training continues" nodes 3

	drain "$(running | tail -n 1)"
	until_true 600 "the drained pod has come back" nodes 3

	local pod; pod=$(coordinator)
	k delete pod "$pod" --grace-period=0 --force >/dev/null 2>&1
	until_true 600 "killed $pod, the coordinator: a new one has joined" nodes 3

	if [ -n "$K8S" ]; then
		pod=$name-1
		freeze $pod
		until_true 300 "froze $pod: the liveness probe has started it again" restarted $pod
		until_true 600 "it has joined, or has the final state" back
	else
		say "skipped: a frozen pod, which requires root on the host"
	fi
	until_true 3600 "finished" finished
	k rollout status statefulset $name --timeout=60s >/dev/null || fail "pods that stay are not ready"
	k scale statefulset $name --replicas=4 >/dev/null
	k rollout status statefulset $name --timeout=300s >/dev/null || fail "a pod that comes after the end is not ready"
	k exec $name-3 -- /dlnode checkpoint tar "/data/runs/$(k get pod $name-3 -o 'jsonpath={.spec.containers[0].env[?(@.name=="RUN")].value}')" >"$work/late.tar"
	mkdir "$work/late" && tar x -C "$work/late" <"$work/late.tar"
	same "a pod that has come after the end" "$work/late"
	./model.sh statefulset/$name "$work/set"
	"$dlnode" history "$work/set" >/dev/null || fail "the run has come without its journal"
	same "StatefulSet" "$work/set"
	k logs $name-0 | grep -E '"msg":"(epoch|the run is finished)' | tail -n 3 | cut -c 1-200
	k delete -k "$work" --wait=false >/dev/null
	k wait --for=delete pod -l "app.kubernetes.io/name=$name" --timeout=120s >/dev/null
}
# drain POD: the machine where it is, while the run continues
drain() {
	local at
	at=$(k get pod "$1" -o 'jsonpath={.spec.nodeName}')
	k drain "$at" --pod-selector="app.kubernetes.io/name=$name" --ignore-daemonsets --delete-emptydir-data --timeout=300s >/dev/null 2>&1 || fail "$at can't be drained"
	k uncordon "$at" >/dev/null
	say "drained $at, where $1 was"
}
finished() { status | grep -q ': finished'; }
back() { nodes 3 || status | grep -qE "^$name-1 .* finished "; }
restarted() { [ "$(k get pod "$1" -o 'jsonpath={.status.containerStatuses[0].restartCount}')" -gt 0 ]; }
freeze() { # SIGSTOP from outside, to the child of the container's first process
	local at id
	at=$(k get pod "$1" -o 'jsonpath={.spec.nodeName}')
	id=$(k get pod "$1" -o 'jsonpath={.status.containerStatuses[0].containerID}')
	pkill -STOP -P "$("$K8S/bin/ctr" -a "/run/k8s-try/$at.sock" -n k8s.io tasks ls | awk -v id="${id#containerd://}" '$1 == id { print $2 }')"
}

job() {
	apply job
	until_true 600 "3 pods train" nodes 3
	say "their addresses: $(k get pods -l "app.kubernetes.io/name=$name" -o 'jsonpath={.items[*].status.podIPs[*].ip}'); zones: $(status | sed -nE 's/.*:7947 +([^ ]+) .*/\1/p' | tr '\n' ' ')"
	k patch job $name -p '{"spec": {"completions": 4, "parallelism": 4}}' >/dev/null
	until_true 600 "a pod has come late" nodes 4
	until_true 3600 "two thirds of the steps are done" beyond $((steps * 2 / 3))
	drain "$(running | head -n 1)"
	k wait --for=condition=complete "job/$name" --timeout=3600s || fail "the job is not complete"
	k get pods -l "app.kubernetes.io/name=$name" --no-headers
	[ -z "$K8S" ] || k taint nodes --all dlnode-try=:NoSchedule >/dev/null # not on a cluster that others use
	./model.sh job/$name "$work/job" || fail "the run can't be read on a tainted machine"
	[ -z "$K8S" ] || k taint nodes --all dlnode-try- >/dev/null
	[ -e "$work/job/curves.svg" ] || fail "the run has come without its curves"
	same "Job" "$work/job"
	k logs "$(k get pods -l "app.kubernetes.io/name=$name" --field-selector status.phase=Succeeded -o 'jsonpath={.items[0].metadata.name}')" |
		grep -E '"msg":"(epoch|finished)' | tail -n 3 | cut -c 1-200
}

sed "s/^epochs:.*/epochs: $epochs/; /^early_stopping:/d" statefulset/job.yaml >"$work/job.yaml"
if [ -n "$K8S" ]; then
	if ! [ -e "$K8S/run/admin.conf" ]; then
		started=yes
		# One pod of three on each: a drained pod waits for its volume, which is local, and a second one may not leave before it is back.
		"$K8S/up.sh" up "${MACHINES:-3}" 2>&1 | grep -E ' (Not)?Ready ' || fail "the cluster does not start"
		"$K8S/up.sh" pv 20 >/dev/null
		k label nodes --all topology.kubernetes.io/zone=a >/dev/null && k label node n1 topology.kubernetes.io/zone=b --overwrite >/dev/null
		mkdir "$work/sets" && cp -r "$DLNODE_DATA/mnist" "$work/sets/" && "$K8S/up.sh" seed "$work/sets"
	fi
	"$K8S/up.sh" image dlnode:latest "$dlnode" 65532:65532 >/dev/null 2>&1
fi
WHAT=${WHAT:-command statefulset job}
if [[ $WHAT == *command* ]]; then
	DLNODE=$dlnode ./try-command.sh
	WHAT=${WHAT/command/}
	[ -n "${WHAT// /}" ] || exit 0
fi
k get secret dlnode >/dev/null 2>&1 || k create secret generic dlnode --from-literal=secret="$(openssl rand -hex 32)" >/dev/null
say "the same job in one process"
"$dlnode" launch -n 1 --dir "$work/alone" "$work/job.yaml" >"$work/alone.log" 2>&1 || { tail "$work/alone.log"; exit 1; }
want=$(sed -n 's/^model SHA-256 *//p' "$work/alone.log" | tail -n 1)
steps=$("$dlnode" checkpoint ls --json "$work/alone" | sed -n 's/.*"step": \([0-9]*\).*/\1/p' | sort -n | tail -n 1)
say "model SHA-256 $want after $steps steps"
for what in $WHAT; do "$what"; done
say "all as expected"
