//go:build unix

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// checkpoints lists those of a node.
func (f *fleet) checkpoints(id string) []string {
	all, err := filepath.Glob(filepath.Join(f.dir, id, "checkpoints", "*", "[0-9]*"))
	check(f.t, err)
	return all
}

// All nodes are killed, and the run continues on another number of nodes.
func TestARunResumesOnAnotherNumberOfNodes(t *testing.T) {
	inParallel(t)
	f := newRun(t, theJob(t))
	f.brake()
	f.launch(3, rig.Node{})
	f.reach(f.want.Step / 2)
	f.until("a checkpoint of a node that returns", func() bool { return len(f.checkpoints("node-1"))+len(f.checkpoints("node-2")) > 0 })
	f.killAll()
	if from := f.launch(2, rig.Node{})[0].event("view"); from.Step == 0 {
		t.Error("the second start began with step 0")
	}
	f.finish()
	f.auditWith(rig.CheckResumed)
}

// If the newest checkpoint is corrupt, the node reports it and continues from the one before. Package checkpoint tests each kind of
// damage to each file.
func TestACorruptCheckpointIsSkipped(t *testing.T) {
	inParallel(t)
	f := newRun(t, small())
	f.brake()
	f.start("alone", rig.Node{})
	f.until("two checkpoints", func() bool { return len(f.checkpoints("alone")) >= 2 })
	f.killAll()
	newest := slices.Max(f.checkpoints("alone"))
	files, err := os.ReadDir(newest)
	check(t, err)
	file := files[0].Name()
	data := []byte(readFile(t, filepath.Join(newest, file)))
	data[len(data)/2] ^= 4
	writeFile(t, newest, file, string(data))

	f.start("alone", rig.Node{})
	f.finish()
	texts := map[string]string{} // by kind of record
	for _, r := range f.timeline().Records {
		texts[r.Kind] = r.Text
	}
	if damage := texts["damaged"]; !strings.Contains(damage, filepath.Base(newest)) || !strings.Contains(damage, file) || texts["resume"] == "" {
		t.Errorf("%s of %s was corrupted; the node reported %q, then %q", file, newest, damage, texts["resume"])
	}
}
