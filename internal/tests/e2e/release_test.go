//go:build unix

package e2e

import (
	"encoding/json"
	"io"
	"math"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
)

// testdata/d352bc2.tar.gz was written by that commit: a finished run on a table, on texts and on images, one of each that
// was interrupted, the packed texts, and what the finished runs predicted.
func TestRunsAndDataOfAReleaseAreUsed(t *testing.T) {
	inParallel(t)
	dir := filepath.Join(t.TempDir(), "d352bc2")
	output(t, exec.Command("tar", "-xzf", "testdata/d352bc2.tar.gz", "-C", filepath.Dir(dir)))
	dlnode := func(args ...string) string {
		t.Helper()
		cmd := exec.Command(program, args...)
		cmd.Dir = dir
		return output(t, cmd, "DLNODE_DATA="+filepath.Join(dir, "cache"))
	}
	for _, kind := range []string{"table", "texts", "images"} {
		dlnode("checkpoint", "verify", "run-"+kind)
		dlnode("explain", "run-"+kind)
	}
	dlnode("plot", "-o", "run.png", "run-table")

	predicted := dlnode("predict", "--format", "json", "run-images", "shapes/circle/03.png", "shapes/square/05.png")
	predicted += dlnode("predict", "--format", "json", "run-texts", "texts/good/01.txt", "texts/bad/02.txt")
	predicted += dlnode("predict", "--format", "json", "run-table", "two.csv")
	samePredictions(t, predicted, readFile(t, filepath.Join(dir, "predicted.jsonl")))

	for kind, step := range map[string]uint64{"table": 192, "texts": 206, "images": 311} {
		run := "half-" + kind
		dlnode("launch", "-n", "2", "--dir", run, run+".yaml")
		j, err := journal.Read(filepath.Join(dir, run, "node-1", rundir.JournalName))
		if err != nil || len(j.Flaws) > 0 {
			t.Fatalf("the journal of %s: %v, flaws %v", run, err, j.Flaws)
		}
		var from uint64
		for _, r := range j.Records {
			if r.T == "start" {
				from = r.Step
			}
		}
		if last := j.Records[len(j.Records)-1]; from != step || last.T != "end" || last.Text != "finished" {
			t.Errorf("%s continued at step %d, want %d; its journal ends with %+v", run, from, step, last)
		}
	}

	dlnode("data", "verify", "packed")
	dlnode("launch", "-n", "1", "--dir", "from-packed", "from-packed.yaml")
}

// testdata/79550cb.tar.gz has a table, and the job and a late checkpoint that this command of that commit wrote for it.
func TestTrainResumesWhatTheSameCommandOfAReleaseBegan(t *testing.T) {
	inParallel(t)
	dir := t.TempDir()
	output(t, exec.Command("tar", "-xzf", "testdata/79550cb.tar.gz", "-C", dir))
	cmd := exec.Command(program, "train", "two sums.csv", "--target", "sum", "--target", "difference",
		"--encoding", "windows-1252", "--machines", "2", "--http", "off")
	cmd.Dir = filepath.Join(dir, "79550cb")
	cmd.Env = append(cmd.Environ(), "DLNODE_DATA="+filepath.Join(dir, "cache"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	const model = "4598aef94dd5e3ceec930eb14331eddd8f7e87bea2b87cf03888bd749d6b5c7b" // of the release's uninterrupted run
	for _, want := range []string{"using two-sums.yaml", "resuming at step 4800 of 5040", model} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func samePredictions(t *testing.T, got, want string) {
	t.Helper()
	type prediction struct {
		File   string
		Class  int
		Name   string
		Output []float64
	}
	g, w := json.NewDecoder(strings.NewReader(got)), json.NewDecoder(strings.NewReader(want))
	for {
		var a, b prediction
		errG, errW := g.Decode(&a), w.Decode(&b)
		if errG == io.EOF && errW == io.EOF {
			return
		}
		same := errG == nil && errW == nil && a.Class == b.Class && a.Name == b.Name && len(a.Output) == len(b.Output)
		for i := 0; same && i < len(a.Output); i++ {
			same = math.Abs(a.Output[i]-b.Output[i]) < 1e-5
		}
		if !same {
			t.Fatalf("predicted %+v (%v), the release %+v (%v)", a, errG, b, errW)
		}
	}
}
