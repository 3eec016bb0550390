package job

import (
	"fmt"

	"go.yaml.in/yaml/v3"
)

// An alias repeats a value without its bytes, so a small file can stand for a huge tree. The tree is measured once,
// before any code follows an alias.

const (
	maxAliasBytes = 4 << 20 // that all aliases of a file stand for; a job with 1,000 repeated layers has a tenth
	nodeBytes     = 16      // count for a value in addition to its text
)

// expansion measures a tree in the order of its file, in which an anchor precedes its aliases.
type expansion struct {
	sizes    map[*yaml.Node]int // of the complete values with an anchor
	repeated int                // the sum of the sizes of the aliases so far
	excess   *yaml.Node         // the first alias beyond the limit
}

// checkAliases returns an error if the aliases of a tree stand for too much, or for a value that contains them.
func (d *decoder) checkAliases(root *yaml.Node) Errors {
	e := expansion{sizes: map[*yaml.Node]int{}}
	e.size(root)
	if e.excess == nil {
		return nil
	}
	const problem = "the aliases stand for more than the limit of %d MiB (is a YAML alias recursive?)"
	return d.problem(e.excess.Line, fmt.Sprintf(problem, maxAliasBytes>>20))
}

// size returns the bytes of a value with its aliases expanded.
func (e *expansion) size(n *yaml.Node) int {
	if e.excess != nil {
		return 0
	}
	if n.Kind == yaml.AliasNode {
		size, complete := e.sizes[n.Alias]
		if e.repeated += size; !complete || e.repeated > maxAliasBytes {
			e.excess = n
		}
		return size
	}
	size := nodeBytes + len(n.Value)
	for i, child := range n.Content {
		if mergesItself := child.Alias == n && i > 0 && n.Content[i-1].Tag == "!!merge"; !mergesItself {
			size += e.size(child)
		}
	}
	if n.Anchor != "" {
		e.sizes[n] = size
	}
	return size
}
