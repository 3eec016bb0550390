package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// job trains for longer than a test looks, if it isn't changed.
const job = `
name: watched
data: {synthetic: {samples: 12800, features: 64, classes: 10}}
model:
  - dense: {units: 64, activation: relu}
  - dense: {units: 10, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer: {adam: {learning_rate: 0.001}}
batch: {global: 64, microbatch: 16}
validation: {split: 0.1}
epochs: 1000
`

const (
	epochs = `document.querySelectorAll('.epochs tbody tr').length` // in the table of the page
	server = `document.querySelector('.nodes [title^="This node serves the page."] b')?.textContent`
)

// A page whose node is killed fails over to another node. It keeps its curves, and has the failure on their axis.
func TestThePageOutlivesItsNode(t *testing.T) {
	run := filepath.Join(t.TempDir(), "run")
	p := open(t, launch(t, run, job))
	p.do(chromedp.Click(chromedp.CSS(".epochs summary")))
	await[int](p, epochs+` >= 2 && `+epochs)
	node := await[string](p, server)
	before := await[int](p, epochs)
	kill(t, run, node)

	await[bool](p, fmt.Sprintf(`!!%s && %[1]s !== %q`, server, node))
	await[bool](p, fmt.Sprintf(`%s > %d`, epochs, before))
	if first := await[string](p, `document.querySelector('.epochs tbody tr:last-child th').textContent`); first != "1" {
		t.Errorf("the curves begin with epoch %s", first)
	}
	await[bool](p, fmt.Sprintf(`document.querySelector('.events .bad')?.textContent.includes(%q)`, node))
	p.findOnAxis(" lost")
	p.complaints()
}

// A page stays as it is when the run is finished and its nodes have ended.
func TestThePageStaysAfterTheRun(t *testing.T) {
	p := open(t, launch(t, filepath.Join(t.TempDir(), "run"), strings.Replace(job, "epochs: 1000", "epochs: 12", 1)))
	await[bool](p, `document.querySelector('#connection').className === 'over'`)
	await[bool](p, `document.querySelector('.state').textContent.startsWith('Finished')`)
	p.complaints()
}

// launch trains a job with four nodes, and returns the address of a live page.
func launch(t *testing.T, run, job string, flags ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "job.yaml")
	if err := os.WriteFile(file, []byte(job), 0o600); err != nil {
		t.Fatal(err)
	}
	args := append([]string{"launch", "--no-standby", "-n", "4", "--dir", run, file}, flags...)
	return address(t, program(t, "dlnode", args...))
}

// kill ends the process of a node at once.
func kill(t *testing.T, run, node string) {
	t.Helper()
	first := status(t, run)
	for _, m := range first.Members {
		if m.Node == node {
			process, err := os.FindProcess(status(t, "--addr", m.Addr).PID)
			if err == nil {
				err = process.Kill()
			}
			if err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("%s isn't among %v", node, first.Members)
}

type nodeStatus struct {
	PID     int
	Members []struct{ Node, Addr string }
}

// status asks a node.
func status(t *testing.T, args ...string) (s nodeStatus) {
	t.Helper()
	out, err := exec.Command(filepath.Join(built, "dlnode"), append([]string{"status", "--json"}, args...)...).Output()
	if err == nil {
		err = json.Unmarshal(out, &s)
	}
	if err != nil {
		t.Fatalf("dlnode status %s: %v", strings.Join(args, " "), err)
	}
	return s
}
