package runner

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/joining"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// joinedRun is what dlnode join needs to take part in a run.
type joinedRun struct {
	agent.Invitation
	Seeds []string // gossip addresses: that of the inviting node, then others, the most recently seen first
	Dir   string   `json:",omitempty"` // the run directory of this node, once it has started

	Memory view.Memory `json:",omitzero"` // of the last process

	Stopped bool `json:",omitempty"` // by dlnode stop

	over     bool // it is finished or has failed, and has no joinRecord
	replaced bool // the node has left this run for another run at the same address
	resumed  bool // it comes from a joinRecord, since the inviting node does not respond
}

// facts returns what package joining needs to know of r, or nil if r is nil.
func (r *joinedRun) facts() *joining.Run {
	if r == nil {
		return nil
	}
	return &joining.Run{Fingerprint: r.Run, Over: r.over, Stopped: r.Stopped}
}

// factsOf is like facts for the run of an invitation.
func factsOf(inv *agent.Invitation) *joining.Run {
	if inv == nil {
		return nil
	}
	return &joining.Run{Fingerprint: inv.Run, Over: inv.Finished}
}

// maxSeeds limits joinedRun.Seeds.
const maxSeeds = 16

// met adds the addresses of live nodes to the seeds. It keeps those of nodes that are gone, since they may return.
func (r *joinedRun) met(addrs []string) {
	first := min(1, len(r.Seeds))
	var seeds []string
	for _, addr := range slices.Concat(r.Seeds[:first], addrs, r.Seeds[first:]) {
		if len(seeds) < maxSeeds && !slices.Contains(seeds, addr) {
			seeds = append(seeds, addr)
		}
	}
	r.Seeds = seeds
}

// joinRecord is the path of a file with the joinedRun from one address. The file exists until that run is finished.
type joinRecord string

// read returns nil if there is no record.
func (r joinRecord) read() (*joinedRun, error) { return files.ReadOptionalJSON[*joinedRun](string(r)) }

func (r joinRecord) write(run *joinedRun) error {
	if err := os.MkdirAll(filepath.Dir(string(r)), 0o777); err != nil {
		return err
	}
	return files.WriteJSON(string(r), run)
}

func (r joinRecord) remove() error {
	return files.IgnoreMissing(files.Remove(string(r))) // another node of this machine may have removed it
}
