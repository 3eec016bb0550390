package fleet

import (
	"cmp"
	"path/filepath"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/sys/jsonfile"
	"github.com/dlnode/dlnode/train"
)

// Layout is the run directory of a fleet:
//
//	DIR/nodes.json     running nodes and their addresses; removed at the end
//	DIR/checkpoints/   of all nodes, which write the same files
//	DIR/logs/ID.log    standard error of a node
//	DIR/ID/            run directory of a node, with its journal
type Layout string

// Checkpoints returns the directory of the checkpoints.
func (l Layout) Checkpoints() string { return filepath.Join(string(l), "checkpoints") }

// Logs returns the directory of the nodes' logs.
func (l Layout) Logs() string { return filepath.Join(string(l), "logs") }

func (l Layout) log(id string) string { return filepath.Join(l.Logs(), id+".log") }

// Node returns the run directory of a node.
func (l Layout) Node(id string) string { return filepath.Join(string(l), id) }

func (l Layout) roster() string { return filepath.Join(string(l), RosterName) }

// RosterName is the file that lists the nodes of a running fleet.
const RosterName = "nodes.json"

// Roster is the content of nodes.json.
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
func (r *Roster) write(l Layout) error { return jsonfile.WriteIndented(l.roster(), r, "  ") }

// ReadRoster reads nodes.json of a run directory. The error is fs.ErrNotExist if no fleet is running.
// A fleet that was killed leaves the file behind.
func ReadRoster(l Layout) (Roster, error) { return jsonfile.Read[Roster](l.roster()) }
