//go:build unix

package e2e

import (
	"flag"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

var stepTime = flag.Duration("step", 0, "duration of a step or round in TestSlowSteps, such as 3m; 0 skips it. -wait must be 6 times as long")

// Three nodes sleep in each step or round. One is killed, another joins, and all get Ctrl-C in the middle of a step. They resume at full
// speed. The test lasts about eight steps.
func TestSlowSteps(t *testing.T) {
	if *stepTime == 0 {
		t.Skip("set -step")
	}
	needProgram(t)
	for name, sync := range map[string]string{"exact": "", "rounds": "sync: {virtual_workers: 6, local_steps: 4}\n"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := brief()
			j.yaml = strings.Replace(j.yaml, "checkpoint: {every_steps: 50}\n", sync, 1)
			f := newRun(t, j)
			check(t, f.brakeFile().Slow(f.dir, *stepTime))
			nodes := f.launch(3, rig.Node{})
			f.reach(1)
			time.Sleep(*stepTime / 3)
			nodes[2].kill()
			nodes[2] = f.start("late", rig.Node{})
			nodes[2].awaitWorld(3)
			f.reach(f.step() + 1)
			time.Sleep(*stepTime / 3)

			done, began := f.step(), time.Now()
			for _, p := range nodes {
				p.signal(syscall.SIGINT)
			}
			for _, p := range nodes {
				code, o := p.exit(), p.Output()
				if r := o.Result; code != 0 || r == nil || r.Step != done || r.Checkpoint == "" || time.Since(began) > 10*time.Second {
					t.Fatalf("%s exits with %d after %s and %+v, want a checkpoint of step %d within 10 s", p.ID, code, time.Since(began), r, done)
				}
				for _, e := range o.Events {
					if e.Kind == "link" || e.Kind == "lost" && e.Node != "node-3" {
						t.Errorf("%s: %s", p.ID, e.Text)
					}
				}
			}
			t.Logf("stopped at step %d within %s", done, time.Since(began))

			check(t, f.brakeFile().Release())
			p := nodes[2].restart()
			if p.finish(); p.event("view").Step != done {
				t.Errorf("it does not resume from step %d: %+v", done, p.event("view"))
			}
		})
	}
}
