package fleet

import (
	"cmp"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train"
)

// Roster lists the nodes of a run while they are running.
type Roster struct {
	PID     int           `json:"pid"` // of the process that started the nodes
	Job     string        `json:"job"` // the job's name
	Started time.Time     `json:"started"`
	Nodes   []train.Ready `json:"nodes"` // that are ready, by name
}

// put adds a node that is ready, or replaces it.
func (r *Roster) put(ready train.Ready) {
	r.drop(ready.Node)
	r.Nodes = append(r.Nodes, ready)
	slices.SortFunc(r.Nodes, func(a, b train.Ready) int { return cmp.Compare(a.Node, b.Node) })
}

// drop removes a node that has ended.
func (r *Roster) drop(id string) {
	r.Nodes = slices.DeleteFunc(r.Nodes, func(n train.Ready) bool { return n.Node == id })
}

// write replaces nodes.json atomically.
func (r *Roster) write(dir rundir.Dir) error { return files.WriteIndentedJSON(dir.Roster(), r, "  ") }

// ReadRoster reads nodes.json of a run directory. The error is fs.ErrNotExist if no fleet is running.
// A fleet that was killed leaves the file behind.
func ReadRoster(dir rundir.Dir) (Roster, error) { return files.ReadJSON[Roster](dir.Roster()) }
