//go:build unix

package e2e

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train/report"
)

// periodsJob has a period for each day, and at least six steps for each part.
const periodsJob = `name: clicks
data:
  csv:
    path: "%s"
    partitions: true
    in_place: true
    periods: {by: [dt], rows: 100}
    target: y
    ids: [user]
    id_bins: 256
    ignore: [dt, n]
    missing: median
model:
  - embedding: {input_dim: 256, output_dim: 4, sparse: true, inputs: ids}
  - flatten: {name: from_ids}
  - concat: {inputs: [from_ids, table]}
  - dense: {units: 8, activation: relu}
  - dropout: {rate: 0.1}
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
optimizer: {adam: {learning_rate: 0.01}}
sparse_optimizer: {adagrad: {learning_rate: 0.1}}
batch: {global: 64, microbatch: 8}
shuffle: shards
checkpoint: {every_steps: 2}
`

// A nightlyFleet trains on a log that grows by two parts a day. Each node has its own directory.
type nightlyFleet struct {
	*fleet
	table       string
	parts, rows int // in the table
}

// newNightlyFleet returns a fleet whose table has two days.
func newNightlyFleet(t *testing.T) *nightlyFleet {
	table := t.TempDir()
	f := &nightlyFleet{fleet: newFleet(t, job{name: "clicks", yaml: fmt.Sprintf(periodsJob, table)}), table: table}
	f.addParts(4)
	return f
}

// addParts appends parts of uneven lengths to the table.
func (f *nightlyFleet) addParts(count int) {
	for range count {
		rows := 390 + f.parts*37%100
		part, err := parquetfile.Encode(parquetfile.ClickLog(f.rows, f.rows+rows), 100)
		check(f.t, err)
		day := f.dayDir(f.parts / 2)
		check(f.t, os.MkdirAll(day, 0o700))
		writeFile(f.t, day, fmt.Sprintf("part-%d.parquet", f.parts%2), string(part))
		f.parts, f.rows = f.parts+1, f.rows+rows
	}
}

// dayDir returns the partition of a day, which counts from 0.
func (f *nightlyFleet) dayDir(day int) string {
	return filepath.Join(f.table, time.Date(2026, 3, 1+day, 0, 0, 0, 0, time.UTC).Format("dt=2006-01-02"))
}

// removeDays deletes the parts of the first days.
func (f *nightlyFleet) removeDays(count int) {
	for day := range count {
		check(f.t, os.RemoveAll(f.dayDir(day)))
	}
}

// fromScratch returns the model of one run on the whole table, by new nodes.
func (f *nightlyFleet) fromScratch(nodes int) string {
	f.t.Helper()
	other := &nightlyFleet{fleet: newFleet(f.t, f.job)}
	return other.night(nodeNames(nodes)...)
}

func nodeNames(count int) (names []string) {
	for i := range count {
		names = append(names, fmt.Sprint("node-", i+1))
	}
	return names
}

// haltAt makes the nodes that start from now on wait after a step.
func (f *nightlyFleet) haltAt(step uint64) { check(f.t, f.brakeFile().Halt(f.dir, step, step)) }

// begin starts some nodes one after the other, which wait for each other.
func (f *nightlyFleet) begin(names []string, flags ...string) (all []*process) {
	f.t.Helper()
	for _, name := range names {
		all = append(all, f.start(name, rig.Node{Expect: len(names), Flags: flags}))
	}
	return all
}

// finishTogether checks that halted nodes have formed one view, and returns the model with which all of them end.
func (f *nightlyFleet) finishTogether(nodes ...*process) string {
	f.t.Helper()
	for _, p := range nodes {
		p.awaitWorld(len(nodes))
	}
	check(f.t, f.brakeFile().Release())
	return f.commonModel(nodes...)
}

// commonModel waits for some nodes to end with the same state, and returns its model.
func (f *nightlyFleet) commonModel(nodes ...*process) string {
	f.t.Helper()
	first := nodes[0].outcome()
	for _, p := range nodes[1:] {
		if got := p.outcome(); got != first {
			f.t.Fatalf("%s: %+v\n%s: %+v", p.ID, got, nodes[0].ID, first)
		}
	}
	return first.Model
}

// night trains on some nodes, and returns the model.
func (f *nightlyFleet) night(names ...string) string {
	f.t.Helper()
	f.haltAt(1)
	return f.finishTogether(f.begin(names)...)
}

func (f *nightlyFleet) wantModel(got, want string) {
	f.t.Helper()
	if got != want {
		f.t.Fatalf("with %d parts, the model is %s, but that of a run from scratch is %s", f.parts, got, want)
	}
}

// bytesOf returns the size of the files of a node.
func (f *nightlyFleet) bytesOf(name string) (size int64) {
	check(f.t, filepath.Walk(filepath.Join(f.dir, name), func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			size += info.Size()
		}
		return err
	}))
	return size
}

func TestNightlyRunsEndWithTheModelOfOneRunOnEightNodes(t *testing.T) {
	inParallel(t)
	f, random := newNightlyFleet(t), rand.New(rand.NewPCG(106, 0))
	someNodes := func() []string {
		names := nodeNames(1 + random.IntN(3))
		random.Shuffle(len(names), func(i, k int) { names[i], names[k] = names[k], names[i] })
		return names
	}
	var model string
	for night := 1; night <= longtest.Or(5, 30); night++ {
		f.addParts([]int{2, 1, 2, 3}[night%4]) // so that half of the nights end in the middle of a day
		if night%3 == 1 {
			step := uint64(1 + random.IntN(5))
			f.haltAt(step)
			f.begin(someNodes())
			f.reach(step)
			f.killAll()
			f.addParts(night / 3 % 2) // every other killed night is never finished
		}
		names, start := someNodes(), time.Now()
		model = f.night(names...)
		took := time.Since(start).Round(time.Millisecond)
		t.Logf("night %d: %d parts, %v, %s; node-1 stores %d bytes", night, f.parts, names, took, f.bytesOf("node-1"))
	}
	f.wantModel(model, f.fromScratch(8))
}

func TestAPartThatArrivesBetweenTwoStartsDoesNotDivideTheNodes(t *testing.T) {
	inParallel(t)
	f := newNightlyFleet(t)
	for range 2 { // the first night has no initial state to copy
		before := f.fromScratch(1)
		f.haltAt(1)
		early := f.start("early", rig.Node{Expect: 2})
		early.ready()
		f.addParts(1)
		if model := f.finishTogether(early, f.start("late", rig.Node{Expect: 2})); model != before {
			f.wantModel(model, f.fromScratch(1))
		}
		f.addParts(2)
	}

	// A node that restarts after the part has arrived returns to the night that is under way.
	want := f.fromScratch(1)
	f.haltAt(3)
	nodes := f.begin([]string{"early", "late"}, "--min-nodes", "2")
	f.reach(3)
	nodes[1].kill()
	f.addParts(1)
	nodes[1].exit()
	check(t, f.brakeFile().Release())
	f.wantModel(f.commonModel(nodes[0], nodes[1].restart()), want)

	f.wantModel(f.night("late", "early"), f.fromScratch(1))
}

func TestANodeThatRestartsAfterANewPartReturnsToTheFirstNight(t *testing.T) {
	inParallel(t)
	f := newNightlyFleet(t)
	f.addParts(2)
	want := f.fromScratch(1)
	const inSecondPeriod = 20
	f.haltAt(inSecondPeriod)
	nodes := f.begin([]string{"stays", "restarts"}, "--min-nodes", "2")
	f.reach(inSecondPeriod)
	nodes[1].kill()
	f.addParts(1)
	nodes[1].exit()
	check(t, f.brakeFile().Release())
	f.wantModel(f.commonModel(nodes[0], nodes[1].restart()), want)
}

func TestNodesThatMissedNightsCatchUp(t *testing.T) {
	inParallel(t)
	for _, order := range []string{"current stale empty", "stale empty current", "empty stale current"} {
		t.Run(order, func(t *testing.T) {
			inParallel(t)
			f := newNightlyFleet(t)
			f.night("current", "stale")
			for range 3 {
				f.addParts(2)
				f.night("current")
			}
			f.addParts(1)
			f.wantModel(f.night(strings.Fields(order)...), f.fromScratch(1))

			// Each of them can now continue alone, without the parts of the nights that it has missed.
			f.addParts(2)
			want := f.fromScratch(1)
			f.removeDays(5)
			f.wantModel(f.night("stale"), want)
			f.wantModel(f.night("empty"), want)
		})
	}
}

func TestNodesGoBackTogetherIfOneHasTheCheckpoint(t *testing.T) {
	inParallel(t)
	f := newNightlyFleet(t)
	for range 3 {
		f.night("old")
		f.addParts(2)
	}
	f.night("old", "new")
	late, err := parquetfile.Encode(parquetfile.ClickLog(9000, 9050), 100)
	check(t, err)
	writeFile(t, f.dayDir(2), "late.parquet", string(late))
	f.addParts(2)
	writeFile(t, f.dayDir(3), "late.parquet", string(late)) // the new node could go back to this day
	f.wantModel(f.night("old", "new"), f.fromScratch(1))
}

func TestAStaleNodeDoesNotTakeTheOthersBack(t *testing.T) {
	inParallel(t)
	f := newNightlyFleet(t)
	f.night("current", "stale")
	for range 3 {
		f.addParts(2)
		f.night("current")
	}
	f.addParts(2)
	want := f.fromScratch(1)
	late, err := parquetfile.Encode(parquetfile.ClickLog(9000, 9050), 100)
	check(t, err)
	writeFile(t, f.dayDir(0), "late.parquet", string(late))
	f.wantModel(f.night("stale", "current"), want)
}

func TestANodeDoesNotJoinARunThatLacksItsHistory(t *testing.T) {
	inParallel(t)
	f := newNightlyFleet(t)
	f.addParts(6)
	f.night("current")
	f.addParts(2)
	want := f.fromScratch(1)
	f.removeDays(1)

	f.haltAt(2)
	empty := f.start("empty", rig.Node{})
	f.reach(2)
	current := f.start("current", rig.Node{})
	if e := current.event(string(report.EventIncompatible)); !strings.Contains(e.Text, "lacks the earlier nights") {
		t.Errorf("the node does not say why it stays apart: %s", e.Text)
	}
	check(t, f.brakeFile().Release())
	f.wantModel(current.outcome().Model, want)
	empty.outcome()
}

func TestANodeWithoutTheTableFollowsEachNight(t *testing.T) {
	inParallel(t)
	f := newNightlyFleet(t)
	for range 3 {
		f.haltAt(1)
		reader := f.start("reader", rig.Node{Expect: 2})
		guest := f.start("guest", rig.Node{Expect: 2, Flags: []string{"--data", "peers"}})
		f.wantModel(f.finishTogether(reader, guest), f.fromScratch(1))
		f.addParts(3)
	}
}

func TestANightOfAClusterPassesAnAudit(t *testing.T) {
	inParallel(t)
	first := newNightlyFleet(t)
	checkpoints := filepath.Join(first.dir, "checkpoints")
	for _, f := range []*nightlyFleet{first, {fleet: newFleet(t, first.job)}} { // each night has new run directories
		f.haltAt(1)
		f.finishTogether(f.begin(nodeNames(3), "--checkpoints", checkpoints)...)
		first.addParts(3) // which the audit must not read

		steps := f.procs[0].Output().Result.Step
		for want, args := range map[string][]string{
			fmt.Sprintf("%d of %[1]d steps agree", steps): {"audit", f.dir, "--from-start", "--sample", "0"},
			"step 5 agrees with the journals":             {"replay", "--run", f.dir, "--step", "5"},
		} {
			args = append(args, "--checkpoint", checkpoints, "--job", f.job.file)
			if got := dlnode(t, args...); !strings.Contains(got, want) {
				t.Errorf("%q does not print %q:\n%s", args, want, got)
			}
		}
	}
}
