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
	"github.com/dlnode/dlnode/internal/sys/jsonfile"
)

// A record is what a run directory remembers of the machines, from before the first of them gets anything until they have nothing.
// Later releases must read machines.json, so the JSON names are fixed.
type record struct {
	ID          string           `json:"ID"` // names the run on the machines
	Secret      string           `json:"Secret"`
	Invitation  agent.Invitation `json:"Invitation"`
	KeepBase    bool             `json:"KeepBase"`    // as in host.Orders
	Checkpoints string           `json:"Checkpoints"` // on this machine; a relative path starts at the run directory

	Machines []*Machine `json:"Machines"`
	Programs []string   `json:"Programs,omitempty"` // as in Options, but absolute
	Pods     *Pods      `json:"Pods,omitempty"`     // nil for hosts

	Seeded   bool `json:"Seeded,omitempty"`   // a machine has got all of the run, and may have trained
	Stopping bool `json:"Stopping,omitempty"` // the run is to be stopped, and is not yet fetched
}

// A Machine is a host or a pod of a run.
type Machine struct {
	Name   string   `json:"Name"`             // as ssh or kubectl takes it
	Node   string   `json:"Node"`             // the name of its node, which is also safe as that of a file and in a shell
	Used   bool     `json:"Used,omitempty"`   // it may have files of the run
	Addrs  []string `json:"Addrs,omitempty"`  // of its gossip, when it last had any
	Newest uint64   `json:"Newest,omitempty"` // state version of its newest checkpoint, when it was last seen
	Round  int      `json:"Round,omitempty"`  // how many earlier runs on it have left their journals in the run directory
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
	r, err := jsonfile.ReadOptional[*record](dir.Machines())
	if err != nil || r == nil {
		return nil, err
	}
	unsafe := func(m *Machine) bool { return m == nil || checkHost(m.Name) != nil || !safeName.MatchString(m.Node) }
	if !safeName.MatchString(r.ID) || slices.ContainsFunc(r.Machines, unsafe) {
		return nil, fmt.Errorf("%s has a name that dlnode has not written", dir.Machines())
	}
	return r, nil
}

// write stores the record for its owner only, since it has the secret.
func (r *record) write(dir rundir.Dir) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return files.ReplaceAs(dir.Machines(), text, 0o600, -1)
}

// add adds a machine, and returns nil if that is not new.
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

// nodeName derives the name of a node from that of its machine. It leaves room for a number.
func nodeName(machine string) string {
	name := strings.Trim(notInNodeNames.ReplaceAllString(machine, "-"), "-.")
	return cmp.Or(strings.TrimRight(name[:min(len(name), 56)], "-."), "host")
}
