package runner

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// lockFormerDir takes over the default directory that this machine had under another host name, as a laptop has on
// another network, and a container after each start. That is a directory in parent which has the run of the job, and
// which no node uses. release is nil if there is none, or if the directory of the present name has checkpoints.
func (n *node) lockFormerDir(ctx context.Context, parent rundir.Dir) (release func() error) {
	own := n.Checkpoints.Of(n.Job, string(parent.Node(n.Name))).Dir
	sameInAll := own == n.Checkpoints.Of(n.Job, string(parent)).Dir // the checkpoints are outside the run directory
	if newest, _ := run.NewestRun(own); newest != nil || sameInAll {
		return nil
	}
	dirs, _ := parent.Subdirs() // it need not exist
	for _, dir := range n.Loader.DirsWithRun(ctx, n.Job, dirs) {
		// The nodes of a cluster may share a file system whose locks do not reach other machines.
		mayBePeer := len(n.Join) > 0 && n.cfg.Joined == nil && files.Exists(dir.Roster())
		if mayBePeer {
			continue
		}
		lock, err := rundir.Acquire(string(dir), "node "+n.Name)
		if err != nil {
			continue // the run names the directory when it starts
		}
		n.log.Info(fmt.Sprintf("continuing the run in %s, which no other node uses", dir))
		n.Dir, n.cfg.Locked = string(dir), true
		return lock.Release
	}
	return nil
}
