package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// fourPods stands for kubectl. Pods a and d have written checkpoints earlier, b has none, and c writes them now. An archive is the name
// of its pod.
const fourPods = `
versions() { printf '    "transition": %s,\n' "$@"; }
case "$*" in
"get pods "*Running*) printf '%s\n' a b c d ;;
"get job/dlnode "*) echo first ;;
"exec a "*" ls "*) versions 0 90 ;;
"exec c "*" ls "*) versions 80 100 ;;
"exec d "*" ls "*) versions 20 ;;
"exec "*" tar /data/runs/first") printf %s "$2" ;;
*) exit 1 ;;
esac
`

// completeJob stands for kubectl after a Job with its own user has ended. The archive is the manifest that was applied.
const completeJob = `
case "$*" in
"get pods "*Succeeded*) echo a ;;
"get job/dlnode "*.securityContext*) echo '{"runAsUser":1000680000,"runAsGroup":0}' ;;
"apply -f -") cat >"$0.applied" ;;
"exec dlnode-model "*) cat "$0.applied" ;;
esac
`

// copyModel runs model.sh with a shell script in place of kubectl, and returns its output.
func copyModel(t *testing.T, script string) []byte {
	t.Helper()
	kubectl := filepath.Join(t.TempDir(), "kubectl")
	if err := os.WriteFile(kubectl, []byte(script), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "../model.sh", "job/dlnode")
	cmd.Env = append(os.Environ(), "KUBECTL=sh "+kubectl)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("model.sh: %v\n%s", err, out)
	}
	return out
}

func TestTheModelComesFromThePodWithTheNewestCheckpoint(t *testing.T) {
	if got := copyModel(t, fourPods); string(got) != "c" {
		t.Errorf("got %q, want the archive of pod c", got)
	}
}

func TestThePodThatReadsAVolumeHasTheUserOfTheJobAndStaysOutOfIstio(t *testing.T) {
	manifest := copyModel(t, completeJob)
	var reader corev1.Pod
	if err := yaml.UnmarshalStrict(manifest, &reader); err != nil {
		t.Fatal(err)
	}
	if user := reader.Spec.SecurityContext.RunAsUser; user == nil || *user != 1000680000 {
		t.Errorf("the pod does not have the user of the Job:\n%s", manifest)
	}
	if !outsideIstio(reader.Labels) {
		t.Errorf("the labels are %v", reader.Labels)
	}
}
