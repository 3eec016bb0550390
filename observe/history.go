package observe

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train"
)

// History is a run as the journals of its nodes have it. A run in progress can be followed. It holds a few hundred kilobytes,
// however long the run is. It is not safe for concurrent use.
type History struct {
	dir    string
	now    func() time.Time
	undone journal.Undone
	*merged
}

// merged is what all journals say together, and what Poll has returned of it.
type merged struct {
	journals []*nodeJournal
	runs     journal.Lineage
	start    train.Record // the last one
	newest   time.Time    // time of the newest record
	over     bool         // the run is finished
	result   Result       // if it is
	spans    []*span
	steps    curve
	epochs   epochs
	events   events

	known Run // what Poll has returned, without lists
	clock clock
}

// Open reads the journals of a run directory: that of a launch, with a directory for each node, or that of one node. The error is
// fs.ErrNotExist if there is none, and says so if they are of several runs.
func Open(dir string) (*History, error) {
	h := &History{dir: dir, now: time.Now, merged: &merged{}}
	if err := h.read(); err != nil {
		return nil, err
	}
	h.changes()
	return h, nil
}

// Poll reads what the nodes have written since the last call, or since Open, and returns what has changed. See Run for how to
// merge it.
func (h *History) Poll() (Run, error) {
	if err := h.read(); err != nil {
		return Run{}, err
	}
	return h.changes(), nil
}

// read takes the new lines of all journals. If these undo steps that it has taken already, it reads everything again.
func (h *History) read() error {
	undone, err := h.readNew()
	if errors.Is(err, journal.ErrReplaced) {
		h.undone, undone = journal.Undone{}, true
	} else if err != nil {
		return err
	}
	for undone {
		h.merged = &merged{}
		if undone, err = h.readNew(); err != nil {
			return err
		}
	}
	h.steps.order()
	return h.runs.Check(h.dir)
}

// readNew reports whether a new line undoes steps.
func (h *History) readNew() (undone bool, err error) {
	paths, err := journal.Paths(h.dir)
	if err != nil {
		return false, err
	}
	for _, path := range paths {
		j := h.journal(path)
		if err := j.tail.Next(func(r *train.Record) { undone = h.take(j, r) || undone }); err != nil {
			return false, err
		}
	}
	return undone, nil
}

// journal returns the journal at a path, which may be new.
func (h *History) journal(path string) *nodeJournal {
	i := slices.IndexFunc(h.journals, func(j *nodeJournal) bool { return j.path == path })
	if i < 0 {
		i = len(h.journals)
		h.journals = append(h.journals, &nodeJournal{path: path, node: filepath.Base(filepath.Dir(path)), tail: journal.NewTail(path)})
	}
	return h.journals[i]
}

// nodeJournal is the journal of a node.
type nodeJournal struct {
	path   string
	tail   *journal.Tail
	origin journal.Origin
	node   string    // name of the node, as far as it is known
	span   *span     // in which the node is running
	step   time.Time // when the state changed last; zero if the process has not changed it yet
	world  int       // number of nodes in the last step
	ended  bool      // in order; its last process

	first int     // microbatch of the last step that the node has computed: the greater, the higher its rank
	work  float64 // microbatches that it computes in a step, as a moving average
}

// take adds a record. It reports whether that undoes steps.
func (h *History) take(j *nodeJournal, r *train.Record) (undone bool) {
	if r.Flawed {
		return false
	}
	start, started := j.origin.Next(r)
	if started {
		h.runs.Add(start, filepath.Dir(j.path))
		j.node = cmp.Or(r.Node, j.node)
	}
	undone = h.undone.Add(r, start, started)
	h.measure(j, r)
	j.ended = r.T == "end"
	switch r.T {
	case "start":
		j.step = time.Time{}
		if !r.Time.Before(h.start.Time) {
			h.start = *r
		}
	case "end":
		if r.Model != "" && j.origin.Run == h.undone.Current() {
			h.result = Result{ModelSHA256: r.Model, BestEpoch: r.Epoch}
		}
	case "event":
		h.events.add(j.node, r)
	case "epoch":
		if !h.isUndone(j, r) {
			h.epochs.add(r, j.world)
		}
	case "step":
		h.takeStep(j, r)
	}
	return undone
}

func (h *History) takeStep(j *nodeJournal, r *train.Record) {
	took := time.Duration(r.Millis * float64(time.Millisecond))
	if !j.step.IsZero() {
		took = max(took, r.Time.Sub(j.step)) // with attempts that a failure has interrupted
	}
	j.step = r.Time
	if h.isUndone(j, r) {
		return
	}
	switch r.Kind {
	case string(train.Update):
		j.computed(r)
		h.steps.add(r, took)
	case string(train.Finish):
		h.over = true
	}
}

func (h *History) isUndone(j *nodeJournal, r *train.Record) bool {
	return h.undone.Ended(j.origin.Run, r) || h.undone.RolledBack(r)
}

// Flaws lists the lines of the journals that were changed, removed, inserted or moved. They are not used.
func (h *History) Flaws() (all []train.Flaw) {
	for _, j := range h.journals {
		all = append(all, j.tail.Flaws()...)
	}
	return all
}

// Torn returns the number of lines that killed nodes did not complete. The last line of a run in progress may be one of them.
func (h *History) Torn() (n int) {
	for _, j := range h.journals {
		n += j.tail.Torn()
	}
	return n
}
