package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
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

func TestTheModelComesFromThePodWithTheNewestCheckpoint(t *testing.T) {
	kubectl := filepath.Join(t.TempDir(), "kubectl")
	if err := os.WriteFile(kubectl, []byte(fourPods), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "../model.sh", "job/dlnode")
	cmd.Env = append(os.Environ(), "KUBECTL=sh "+kubectl)
	if got, err := cmd.CombinedOutput(); err != nil || string(got) != "c" {
		t.Errorf("got %q and the error %v, want the archive of pod c", got, err)
	}
}
