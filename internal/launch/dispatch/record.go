package dispatch

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/net/secret"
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
	Label       host.Label       `json:"Label,omitzero"`
	Kind        string           `json:"Kind,omitempty"` // a key of kinds
	Spec        json.RawMessage  `json:"Spec,omitempty"` // defined by the kind
	Secret      string           `json:"Secret"`
	Invitation  agent.Invitation `json:"Invitation"`
	KeepBase    bool             `json:"KeepBase"`    // the initial weights are public, so hosts may keep them for later runs
	Checkpoints string           `json:"Checkpoints"` // on this machine; a relative path starts at the run directory

	Table string          `json:"Table,omitempty"` // as in host.Orders
	Parts json.RawMessage `json:"Parts,omitempty"` // as in dataset.Env

	Machines []*Machine `json:"Machines"`
	Programs []string   `json:"Programs,omitempty"` // as in Options, but absolute
	Pods     *Pods      `json:"Pods,omitempty"`     // nil for hosts

	Seeded   bool `json:"Seeded,omitempty"`   // a machine has received the whole run, and may have trained
	Stopping bool `json:"Stopping,omitempty"` // a stop was requested, and the result is not yet fetched
	Resumes  int  `json:"Resumes,omitempty"`  // as in host.Orders

	Seal string `json:"Seal,omitempty"` // proves that this user has written the record: see seal.go
}

// A Machine is a host or a pod of a run.
type Machine struct {
	Name   string   `json:"Name"`             // as ssh or kubectl takes it
	Node   string   `json:"Node"`             // the name of its node, which is safe in file names and shell commands
	Used   bool     `json:"Used,omitempty"`   // it may have files of the run
	Addrs  []string `json:"Addrs,omitempty"`  // the last known gossip addresses of its node
	Newest uint64   `json:"Newest,omitempty"` // unused; early releases wrote it
	Round  int      `json:"Round,omitempty"`  // the number of earlier runs on this machine whose journals are in the run directory
	Logs   string   `json:"Logs,omitempty"`   // the directory of its journal, if that journal began under another name

	Unlisted bool `json:"Unlisted,omitempty"` // as in steer.Machine
	Settled  bool `json:"Settled,omitempty"`  // likewise
}

// logs returns the directory for the copy of a machine's journal.
func (m *Machine) logs(dir rundir.Dir) rundir.Dir {
	name := rundir.NodePrefix + m.Node
	if m.Round > 0 {
		name += fmt.Sprint("_", m.Round+1) // no name of a node has an underscore
	}
	return dir.Node(cmp.Or(m.Logs, name))
}

// newLogs gives a machine an unused directory, for a journal that begins again.
func (m *Machine) newLogs(dir rundir.Dir) {
	for m.Logs, m.Round = "", m.Round+1; files.Exists(string(m.logs(dir))); {
		m.Round++
	}
}

func newRecord(dir rundir.Dir) *record {
	return &record{
		ID: randomID(), Secret: strings.TrimSpace(string(secret.New())),
		Label: host.Label{Owner: localOwner(), Name: rundir.Name(string(dir)), Started: time.Now().UTC().Truncate(time.Second)},
	}
}

// localOwner returns USER@COMPUTER. A part that the system does not tell is replaced.
func localOwner() string {
	name := strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	computer, _ := os.Hostname()
	return name + "@" + cmp.Or(computer, "unknown")
}

// hasEarlyPods reports whether the run is on the pods of a release that did not label its runs.
func (r *record) hasEarlyPods() bool { return r.Pods != nil && r.Label.Owner == "" }

// dirOf returns the Dir of the requests for a node.
func (r *record) dirOf(node string) string {
	if r.Pods != nil {
		return ""
	}
	return host.DirName(r.ID, node)
}

// resume cancels the stop of a run that stays on its machines.
func (r *record) resume() { r.Stopping, r.Resumes = false, r.Resumes+1 }

// orders returns the part of a machine's orders that does not depend on the command.
func (r *record) orders(to *Machine) *host.Orders {
	o := &host.Orders{
		ID: r.ID, Label: r.Label, Kind: r.Kind, Spec: r.Spec, Node: to.Node, Secret: r.Secret, Invitation: r.Invitation,
		Seeds: r.seeds(), KeepBase: r.KeepBase, Checkpoints: r.Checkpoints, Resumes: r.Resumes, Machines: map[string]string{},
		Table: r.Table,
	}
	for _, m := range r.Machines {
		if m.Used {
			o.Machines[m.Node] = m.Name
		}
		if m.Unlisted && m.Settled {
			o.Released = append(o.Released, m.Node)
		}
	}
	return o
}

// restore is the inverse of orders. A machine cannot make the client write outside the run directory.
func (r *record) restore(o host.Orders) {
	r.Kind, r.Spec, r.Secret, r.Invitation, r.KeepBase = o.Kind, o.Spec, o.Secret, o.Invitation, o.KeepBase
	r.Resumes, r.Stopping, r.Checkpoints = max(r.Resumes, o.Resumes), r.Stopping || o.Stop, rundir.CheckpointsName
	r.Table = o.Table
	if filepath.IsLocal(o.Checkpoints) {
		r.Checkpoints = o.Checkpoints
	}
	for _, node := range slices.Sorted(maps.Keys(o.Machines)) {
		name := o.Machines[node]
		if !slices.ContainsFunc(r.Machines, func(m *Machine) bool { return m.Node == node || m.Name == name }) {
			r.Machines = append(r.Machines, &Machine{Name: name, Node: node, Used: true})
		}
	}
}

// randomID returns 48 random bits as letters and digits.
func randomID() string { return string(secret.New()[:12]) }

// readRecord returns nil if a run directory has no record. The record may be someone else's, so a command that logs in
// to its machines calls ownRecord instead.
func readRecord(dir rundir.Dir) (*record, error) {
	r, err := files.ReadOptionalJSON[*record](dir.Machines())
	if err != nil || r == nil {
		return nil, err
	}
	if err := r.check(); err != nil {
		return nil, fmt.Errorf("%s: %w", dir.Machines(), err)
	}
	return r, nil
}

// requireRecord is like ownRecord, but fails without a record.
func requireRecord(dir rundir.Dir) (*record, error) {
	r, err := ownRecord(dir, nil)
	if r == nil && err == nil {
		err = run.Invalid("%s has no run on other machines", dir)
	}
	return r, err
}

// check rejects names that are not safe in commands and paths.
func (r *record) check() error {
	unsafe := func(m *Machine) bool {
		return m == nil || checkHost(m.Name) != nil || !safeName.MatchString(m.Node) || !filepath.IsLocal(cmp.Or(m.Logs, "."))
	}
	unsafePods := r.Pods != nil && strings.HasPrefix(r.Pods.Name, "-") // kubectl would take it for a flag
	if !safeName.MatchString(r.ID) || unsafePods || slices.ContainsFunc(r.Machines, unsafe) || kinds[r.Kind].open == nil {
		return errors.New("the run has a name that this release of dlnode has not written")
	}
	return nil
}

// write saves the record. Only its owner can read the file, since it contains the secret.
func (r *record) write(dir rundir.Dir) error {
	sealed, err := r.sealed()
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(sealed, "", "  ")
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

// seeds returns the gossip addresses of all machines. The Service finds pods whose addresses have changed since.
func (r *record) seeds() (all []string) {
	if r.Pods != nil {
		all = []string{net.JoinHostPort(r.Pods.Name, access.GossipPort)}
	}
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
