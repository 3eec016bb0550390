package dispatch

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A record is the file in a run directory that lists the run's machines. It exists from before the first machine gets
// any file until the run is removed from all machines. Later releases must read machines.json, so the JSON names are
// fixed.
type record struct {
	ID          string           `json:"ID"` // names the run on the machines
	Secret      string           `json:"Secret"`
	Invitation  agent.Invitation `json:"Invitation"`
	KeepBase    bool             `json:"KeepBase"`    // the initial weights are public, so hosts may keep them for later runs
	Checkpoints string           `json:"Checkpoints"` // on this machine; a relative path starts at the run directory

	Machines []*Machine `json:"Machines"`
	Programs []string   `json:"Programs,omitempty"` // as in Options, but absolute
	Pods     *Pods      `json:"Pods,omitempty"`     // nil for hosts

	Seeded   bool `json:"Seeded,omitempty"`   // a machine has received the whole run, and may have trained
	Stopping bool `json:"Stopping,omitempty"` // a stop was requested, and the result is not yet fetched
}

// A Machine is a host or a pod of a run.
type Machine struct {
	Name   string   `json:"Name"`             // as ssh or kubectl takes it
	Node   string   `json:"Node"`             // the name of its node, which is safe in file names and shell commands
	Used   bool     `json:"Used,omitempty"`   // it may have files of the run
	Addrs  []string `json:"Addrs,omitempty"`  // the last known gossip addresses of its node
	Newest uint64   `json:"Newest,omitempty"` // state version of its newest checkpoint, when it was last seen
	Round  int      `json:"Round,omitempty"`  // the number of earlier runs on this machine whose journals are in the run directory
}

func newRecord(l *local) *record {
	checkpoints, _ := run.CheckpointDir(l.task.Job, "")
	return &record{
		ID: randomID(), Secret: strings.TrimSpace(string(access.NewSecret())), Invitation: agent.Invite(l.task),
		KeepBase: run.HasPublishedBase(l.task), Checkpoints: checkpoints,
	}
}

// randomID returns 48 random bits as letters and digits.
func randomID() string { return string(access.NewSecret()[:12]) }

// readRecord returns nil if a run directory has no record.
func readRecord(dir rundir.Dir) (*record, error) {
	r, err := files.ReadOptionalJSON[*record](dir.Machines())
	if err != nil || r == nil {
		return nil, err
	}
	unsafe := func(m *Machine) bool { return m == nil || checkHost(m.Name) != nil || !safeName.MatchString(m.Node) }
	if !safeName.MatchString(r.ID) || slices.ContainsFunc(r.Machines, unsafe) {
		return nil, fmt.Errorf("%s has a name that dlnode has not written", dir.Machines())
	}
	return r, nil
}

// write saves the record. Only its owner can read the file, since it contains the secret.
func (r *record) write(dir rundir.Dir) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return files.ReplaceAs(dir.Machines(), text, 0o600, -1)
}

// add adds a machine and returns it, or returns nil if the record already has the name.
func (r *record) add(name string) *Machine {
	if slices.ContainsFunc(r.Machines, func(m *Machine) bool { return m.Name == name }) {
		return nil
	}
	m := &Machine{Name: name, Node: nodeName(name)}
	for i := 2; slices.ContainsFunc(r.Machines, func(other *Machine) bool { return other.Node == m.Node }); i++ {
		m.Node = rundir.Numbered(nodeName(name), i)
	}
	r.Machines = append(r.Machines, m)
	return m
}

// seeds returns the gossip addresses of all machines.
func (r *record) seeds() (all []string) {
	for _, m := range r.Machines {
		all = append(all, m.Addrs...)
	}
	return all
}

var (
	notInNodeNames = regexp.MustCompile(`^.*@|^ssh://|[^A-Za-z0-9.-]+`)
	safeName       = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.-]*$`)
)

// nodeName derives a node's name from the name of its machine, short enough for a numeric suffix.
func nodeName(machine string) string {
	name := strings.Trim(notInNodeNames.ReplaceAllString(machine, "-"), "-.")
	return cmp.Or(strings.TrimRight(name[:min(len(name), 56)], "-."), "host")
}
