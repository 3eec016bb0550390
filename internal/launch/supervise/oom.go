package supervise

import (
	"io/fs"

	"github.com/dlnode/dlnode/internal/sys/proc"
)

// oomKills tells which processes Linux has killed for lack of memory. The exit status shows only SIGKILL, but the kernel counts
// these kills for each control group, and children are in the group of their parent.
type oomKills struct {
	root      fs.FS
	explained int // the count at the start, plus the kills that were attributed to a process
}

func newOOMKills(root fs.FS) *oomKills {
	return &oomKills{root: root, explained: proc.OOMKills(root)}
}

// mark sets OutOfMemory if a process was killed and the kernel has counted a kill that no earlier exit accounts for.
func (o *oomKills) mark(e Exit) Exit {
	if e.Killed() && proc.OOMKills(o.root) > o.explained {
		o.explained++
		e.OutOfMemory = true
	}
	return e
}
