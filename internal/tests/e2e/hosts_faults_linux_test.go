package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

const (
	inMemory  = `step (\d+) is only in memory`
	diskError = `file too large`
	modelSum  = `model SHA-256 +([0-9a-f]{64})`
)

// A fullDisk is the fault of a scenario.
type fullDisk struct {
	*desk
	machine string
	space   uint64
}

func (f fullDisk) fill() { f.leaveSpace(f.machine, f.space) }

// succeeds returns a command that has succeeded. If the given one fails, it must name the reason, and succeed once the
// disk has space again.
func (f fullDisk) succeeds(c *deskCommand, again func() *deskCommand) *deskCommand {
	f.t.Helper()
	if c.code() == 0 {
		return c
	}
	c.says(diskError)
	f.leaveSpace(f.machine, anySpace)
	return again().exits(0)
}

// stopsAfter stops the run, and checks that the laptop gets a step that the node was seen to reach.
func (f fullDisk) stopsAfter(step int) {
	f.t.Helper()
	stop := func() *deskCommand { return f.start("stop runs/job") }
	c := stop()
	if f.machine != laptop {
		c.exits(0) // the state comes from the node's memory
	}
	if got := f.succeeds(c, stop).number(`at step (\d+), and fetched`); got < step {
		f.t.Errorf("step %d is fetched, but the node had reached step %d:\n%s", got, step, c)
	}
}

// hasWholeJournal checks that the fetched journal has each step up to the fetched checkpoint.
func (d *desk) hasWholeJournal() {
	d.t.Helper()
	step := d.savedStep("runs/job")
	d.start("audit runs/job --from-start --sample 1").exits(0, fmt.Sprintf("1 of %d steps", step))
}

// savedStep returns the step of the newest checkpoint in a run directory of the laptop, or 0.
func (d *desk) savedStep(dir string) int {
	d.t.Helper()
	all := d.find(laptop + "/" + dir + "/checkpoints/*/0*/meta.json")
	if all == nil {
		return 0
	}
	meta, err := files.ReadJSON[struct{ Step int }](slices.Max(all))
	check(d.t, err)
	return meta.Step
}

// failsToStopSearch fills the disk between two checkpoints of the first trial, and then tries to stop the search.
func (f fullDisk) failsToStopSearch() *deskCommand {
	f.t.Helper()
	f.slow()
	f.tune("a").detach()
	f.journalReachesBrake("a/.dlnode/runs/*/run/search/trials/000/node-1")
	f.fill()
	return f.start("stop runs/job-tune").exits(1, diskError)
}

// diskPhases has a scenario for each phase of a run at which a disk may fill. The run need not be finished afterwards.
var diskPhases = map[string]func(fullDisk){
	"before the start": func(f fullDisk) {
		f.fill()
		f.succeeds(f.train("a"), func() *deskCommand { return f.train("a") })
	},
	"before a stop": func(f fullDisk) {
		f.slow()
		f.train("a").detach()
		step := f.reachesBrake()
		f.fill()
		f.stopsAfter(step)
	},
	"before Ctrl-C": func(f fullDisk) {
		f.slow()
		c := f.train("a")
		c.says("continues without this computer")
		step := f.reachesBrake()
		f.fill()
		check(f.t, c.cmd.Process.Signal(syscall.SIGINT))
		if c.code() != 0 {
			c.says(diskError)
			f.stopsAfter(step)
		} else if got := c.number(`left at step (\d+)`); got < step {
			f.t.Errorf("step %d is fetched, but the node had reached step %d:\n%s", got, step, c)
		}
	},
	"before the end": func(f fullDisk) {
		f.slow()
		c := f.train("a")
		c.says("continues without this computer")
		f.fill()
		f.release()
		if f.machine != laptop {
			c.exits(0, "finished at step 120")
		}
		f.succeeds(c, func() *deskCommand { return f.train("a") })
	},
	"before an end without a command": func(f fullDisk) {
		f.slow()
		f.train("a").detach()
		f.fill()
		f.release()
		f.await("the end", func() bool {
			time.Sleep(300 * time.Millisecond) // each query starts several processes
			status := f.start("status runs/job")
			return status.code() == 0 && strings.Contains(status.String(), "a        finished")
		})
		f.stopsAfter(120)
	},
	"before the stop of a search": func(f fullDisk) {
		c := f.failsToStopSearch()
		f.leaveSpace(f.machine, anySpace)
		if f.machine != laptop && f.space == littleSpace { // the host has stored the stop
			c.says(inMemory)
			f.await("the trial to save its state", func() bool { return f.processes("a", "") == nil })
		}
		f.start("stop runs/job-tune").exits(0)
		if step := f.savedStep("runs/job-tune/trials/000"); step < brakeStep {
			f.t.Errorf("the trial has arrived with step %d:\n%s", step, c)
		}
	},
}

// Whichever disk fills at whichever phase, no step is lost in silence, and the run ends with the model of one process.
func TestAnyDiskCanFillAtAnyTime(t *testing.T) {
	var reference sync.Once
	var want string
	both := []uint64{noSpace, littleSpace}
	disks := map[string][]uint64{"a": both, laptop: ifFull([]uint64{littleSpace}, both)}
	scenarios := map[string]func(*desk){
		"a node dies during a stop": func(d *desk) {
			d.slow()
			d.train("a").detach()
			d.reachesBrake()
			d.leaveSpace("a", noSpace)
			d.leaveSpace(laptop, littleSpace)
			d.start("stop runs/job").exits(1, diskError)
			d.signalNode("a", syscall.SIGKILL)
			d.leaveSpace("a", anySpace)
			d.leaveSpace(laptop, anySpace)
			d.await("the run to stay stopped", func() bool { return d.processes("a", "") == nil })
			d.start("stop runs/job").exits(1, "a has lost work: its node has died during a stop")
			d.isClean()
		},
		"a trial that waits for space can be discarded": func(d *desk) {
			fullDisk{d, "a", littleSpace}.failsToStopSearch().says(inMemory)
			d.start("runs remove runs/job-tune --discard").exits(0)
			d.isClean()
		},
	}
	for phase, play := range diskPhases {
		for machine, spaces := range disks {
			for _, space := range spaces {
				scenarios[fmt.Sprintf("%s/%s has %d bytes", phase, machine, space)] = func(d *desk) {
					play(fullDisk{d, machine, space})
					d.isClean()
					d.leaveSpace(machine, anySpace)
					d.release()
					if strings.Contains(phase, "search") {
						return
					}
					d.hasWholeJournal()
					reference.Do(func() { want = d.start("train job.yaml --dir here").exits(0).says(modelSum) })
					if got := d.start("train job.yaml").exits(0).says(modelSum); got != want {
						d.t.Errorf("the model is %s, but that of one process is %s", got, want)
					}
				}
			}
		}
	}
	onDesks(t, scenarios)
}

// This test is not long. It has real gossip, a ring over gRPC, and a host that fails.
func TestThreeHostsOfWhichOneFailsTrainTheModelOfOneProcess(t *testing.T) {
	t.Parallel()
	buildProgram(t)
	d := newDesk(t, "a", "b", "c")
	want := d.start("train job.yaml --threads 1 --http off --dir alone").exits(0).says(modelSum)

	const slowFrom = 2 // early, since quick steps of so small a job would send nodes to standby
	check(t, d.brake.Halt(d.dir, slowFrom, 115))
	c := d.start("train job.yaml --threads 1 --http off --bind 127.0.0.1:0 --all-reduce ring --hosts a,b,c")
	for _, host := range []string{"a", "b", "c"} {
		d.journalPasses(host+"/.dlnode/runs/*/run", slowFrom)
	}
	d.start("status runs/job --json").exits(0, `"all_reduce": "ring"`)
	check(t, os.Rename(d.path("b"), d.path("b.off"))) // ssh no longer reaches it
	d.powerOff("b")
	c.says(`b lost at step \d+: .* continues? with step`)
	d.release()
	if got := c.exits(0, "finished at step 120").says(modelSum); got != want {
		t.Errorf("the model is %s, but that of one process is %s:\n%s", got, want, c)
	}
}

func TestAnyNodeCanFallSilentOrDie(t *testing.T) {
	onDesks(t, map[string]func(*desk){
		"a frozen node is named, and a long step is not": func(d *desk) {
			patient := newDesk(d.t, "a")
			check(d.t, patient.brake.Slow(patient.dir, time.Hour))
			inLongStep := patient.train("a")
			inLongStep.says("continues without this computer")

			d.slow()
			c := d.train("a")
			c.says("continues without this computer")
			step := d.reachesBrake()
			node := d.signalNode("a", syscall.SIGSTOP)
			c.says(`warning: a: its node has not answered for`)
			c.says(`\d+/120 +as of .+ ago`)
			status, stop := d.start("status runs/job --json"), d.start("stop runs/job")
			status.exits(1, `"reason": "its node has not answered for`, `"age_seconds": \d+`)
			stop.exits(1, "a has not stopped: its node has not answered")
			if text := inLongStep.String(); strings.Contains(text, "not answered") || strings.Contains(text, " ago") {
				d.t.Errorf("a long step counts as silence:\n%s", text)
			}

			check(d.t, syscall.Kill(node, syscall.SIGCONT))
			if got := c.exits(0).number(`left at step (\d+)`); got < step {
				d.t.Errorf("step %d is fetched, but the node had reached step %d", got, step)
			}
		},
		"a node whose locks are lost is shown, and its last step is fetched": func(d *desk) {
			d.slow()
			d.train("a").detach()
			step := d.reachesBrake()
			for _, pattern := range []string{"a/.dlnode/runs/*/lock", "a/.dlnode/runs/*/run/" + rundir.LockName} {
				check(d.t, os.Remove(d.find(pattern)[0]))
			}
			d.start("status runs/job").exits(0, "job: training")
			if got := d.start("stop runs/job").exits(0).number(`stopped at step (\d+)`); got < step {
				d.t.Errorf("step %d is fetched, but the node had reached step %d", got, step)
			}
		},
		"a dead node is restarted without a command, but not forever": func(d *desk) {
			d.slow()
			d.train("a").detach()
			killed := []int{d.signalNode("a", syscall.SIGKILL)}
			for range 5 {
				killed = append(killed, d.signalNode("a", syscall.SIGKILL, killed...))
			}
			d.await("the host to give up", func() bool { return d.processes("a", "") == nil })
			d.start("status runs/job").exits(1, "a: its node has died 6 times")
			d.release()
			d.train("a").exits(0, "finished at step 120")
		},
	})
}

func TestARunIsFoundAfterItsHostsHaveChanged(t *testing.T) {
	onDesks(t, map[string]func(*desk){
		"an adopted run does not need a host that was released": func(d *desk) {
			d.slow()
			d.train("a").detach()
			c := d.train("b")
			c.says("a may now be turned off")
			d.await("b to learn that", func() bool {
				return strings.Contains(readFile(d.t, d.find("b/.dlnode/runs/*/orders.json")[0]), `"Released":["a"]`)
			})
			c.detach()
			d.turnOff("a")
			check(d.t, os.RemoveAll(d.path(laptop, "runs")))
			id := d.start("runs list --hosts b").says(`(\w+) +job `)
			d.start("runs adopt " + id + " --hosts b").exits(0)
			d.start("stop runs/job").exits(0, "and fetched")
		},
		"a run is removed from a host that has rebooted with a new name": func(d *desk) {
			d.slow()
			d.train("a").detach()
			d.powerOff("a")
			d.start("status runs/job --json").exits(1, `"state": "idle"`, `"reason": "no node runs there`)
			check(d.t, os.Rename(d.path("a/.dlnode"), d.path("b/.dlnode")))
			d.turnOff("a")
			d.start("runs remove runs/job --hosts b --discard").exits(0)
			d.isClean()
		},
	})
}
