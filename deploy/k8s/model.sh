#!/usr/bin/env bash
# Copies a run to a new directory: one that trains, or has ended and stays, or that of a Job that is complete. Without a directory, it
# writes only the newest checkpoint, as an archive.
#
#	deploy/k8s/model.sh statefulset/dlnode runs/mnist
#	deploy/k8s/model.sh job/dlnode | tar x
#
# KUBECTL is the kubectl to use, with its options.
set -euo pipefail
read -ra kubectl <<<"${KUBECTL:-kubectl}"
of=${1:?want statefulset/NAME or job/NAME}
name=${of#*/}
to=${2:-}
[ ! -e "$to" ] || { echo "$to exists: choose a new directory" >&2; exit 2; }

value() { "${kubectl[@]}" get "$of" -o "jsonpath={$1}"; }
run=$(value '.spec.template.spec.containers[0].env[?(@.name=="RUN")].value')
pods() { "${kubectl[@]}" get pods -l "app.kubernetes.io/name=$name" --field-selector "status.phase=$1" -o 'jsonpath={range .items[*]}{.metadata.name}{"\n"}{end}'; }

copy() { # from a pod
	if [ -z "$to" ]; then
		"${kubectl[@]}" exec "$1" -- /dlnode checkpoint tar "/data/runs/$run"
		return
	fi
	rm -rf -- "$to.partial"
	mkdir -p -- "$(dirname -- "$to")"
	mkdir -m 700 -- "$to.partial" # as private as any run
	"${kubectl[@]}" exec "$1" -- /dlnode checkpoint tar --run "/data/runs/$run" | (cd -- "$to.partial" && tar x)
	mv -- "$to.partial" "$to"
}

# During training, only some pods write checkpoints. The others have none, or older ones.
versions() {
	for pod in $(pods Running); do
		if listed=$("${kubectl[@]}" exec "$pod" -- /dlnode checkpoint ls --quick --json "/data/runs/$run" 2>/dev/null); then
			sed -nE "s/^ *\"transition\": ([0-9]+),?$/\1 $pod/p" <<<"$listed"
		fi
	done
}
newest=$(versions | sort -n | tail -n 1)
if [ -n "$newest" ]; then
	copy "${newest#* }"
	exit
fi

# The volume of a pod that has ended is kept with it. Another pod can read it, if that may run on the same machines.
ended=$(pods Succeeded | head -n 1)
[ -n "$ended" ] || { echo "no pod of $of has a checkpoint" >&2; exit 1; }
reader=$name-model
trap '"${kubectl[@]}" delete pod "$reader" --ignore-not-found --wait=false >/dev/null' EXIT
"${kubectl[@]}" apply -f - >/dev/null <<T
apiVersion: v1
kind: Pod
metadata:
  name: $reader
  labels: {sidecar.istio.io/inject: "false", istio.io/dataplane-mode: none} # as the pods of the run
spec:
  terminationGracePeriodSeconds: 1
  tolerations: $(value .spec.template.spec.tolerations)
  imagePullSecrets: $(value .spec.template.spec.imagePullSecrets)
  automountServiceAccountToken: false
  securityContext: $(value .spec.template.spec.securityContext)
  containers:
    - name: dlnode
      image: $(value '.spec.template.spec.containers[0].image')
      imagePullPolicy: IfNotPresent
      args: [bench, worker, --bind, "127.0.0.1:0"] # waits, and the image has no other program
      securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: $ended-data}}]
T
"${kubectl[@]}" wait --for=condition=Ready "pod/$reader" --timeout=120s >/dev/null
copy "$reader"
