package agent

import (
	"cmp"
	"context"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/cluster/view"
)

// Past is how nodes tell each other what has happened in a run beside its state, such as the losses of all steps. A node that joins
// late, or was away, asks the others for what it lacks. Any goroutine may call the methods.
type Past struct {
	mu      sync.Mutex
	tellers map[string]Teller
	node    *agent // the running one; nil if there is none
}

// Teller returns what a node knows from a number on, such as a step: as much as fits into MaxTold bytes, or a single thing that is larger.
// The answer is empty if it doesn't know the first.
type Teller func(ctx context.Context, from int64) ([]byte, error)

// MaxTold is about how many bytes a Teller returns.
const MaxTold = 4 << 20

// maxAnswer is the greatest number of bytes that a node takes from another one at a time.
const maxAnswer = 64 << 20

// pastPrefix begins the names under which the server is asked for the answers of Tellers.
const pastPrefix = "past/"

// NewPast returns a Past for the Config of a node.
func NewPast() *Past { return &Past{tellers: map[string]Teller{}} }

// Tell sets what answers the other nodes that ask for name.
func (p *Past) Tell(name string, t Teller) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tellers[name] = t
}

// Ask asks the other nodes of the run, those first that have been members for the longest time, until use says that an answer is enough.
// It returns when there is nobody left to ask, or ctx ends. Before the node has found others, and when it has stopped, there is nobody.
func (p *Past) Ask(ctx context.Context, name string, from int64, use func(node string, answer []byte) (enough bool)) {
	p.mu.Lock()
	a := p.node
	p.mu.Unlock()
	if a == nil {
		return
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(a.ctx, stop)()
	others := slices.DeleteFunc(a.peers.training(), func(f view.Fact) bool { return f.ID == a.self.ID || f.Trajectory != a.task.Trajectory })
	slices.SortStableFunc(others, func(a, b view.Fact) int { return cmp.Compare(a.Entry-1, b.Entry-1) }) // 0 is none yet, and becomes the last
	for _, f := range others {
		if ctx.Err() != nil {
			return
		}
		b, err := a.client.Part(ctx, f.Addr, rpc.PartRequest{Name: pastPrefix + name, Offset: from}, maxAnswer, partTimeout)
		if err != nil {
			a.log.Debug("a node does not tell the past", "of", name, "from", from, "peer", f.ID, "addr", f.Addr, "error", err)
			continue
		}
		if len(b) > 0 && use(f.ID, b) {
			return
		}
	}
}

// answer answers the Ask of another node.
func (p *Past) answer(ctx context.Context, r rpc.PartRequest) ([]byte, error) {
	p.mu.Lock()
	tell := p.tellers[strings.TrimPrefix(r.Name, pastPrefix)]
	p.mu.Unlock()
	if tell == nil {
		return nil, fs.ErrNotExist
	}
	return tell(ctx, r.Offset)
}

// runs sets the node that asks; nil is none.
func (p *Past) runs(a *agent) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.node = a
}
