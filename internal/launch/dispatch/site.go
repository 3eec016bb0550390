package dispatch

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A site holds the connections of one command, so that the command logs in to each machine once, whatever it does there.
type site struct {
	Options
	*display
	ctx    context.Context // the connections end with it
	hosts  *hosts
	source atomic.Pointer[source] // nil unless the command sends work
	links  sync.Map               // *link by the name of the machine
}

// newSite returns a site without connections. The caller closes it.
func newSite(ctx context.Context, o Options, r runner.Reporter) *site {
	d := newDisplay(r)
	return &site{Options: o, display: d, ctx: ctx, hosts: newHosts(o, d)}
}

func (s *site) close() {
	var closing sync.WaitGroup
	for _, l := range s.links.Range {
		closing.Go(func() { _ = l.(*link).close() }) // the command needs nothing more from the machine
	}
	closing.Wait()
}

// A link is a connection to host.Serve on a machine.
type link struct {
	*pipe.Conn
	host.Hello
	process *process
	cancel  func()
}

// connect returns the open link to a host, or to one of the pods, or else opens a link. pods is nil for a host. Calls
// for different machines may be concurrent.
func (s *site) connect(ctx context.Context, pods *Pods, name string) (*link, error) {
	if old, ok := s.links.Load(name); ok {
		if l := old.(*link); !notify.Closed(l.Done()) {
			return l, nil
		}
		_ = old.(*link).close() // its user has reported the error
	}
	start := s.hosts.start
	if pods != nil {
		start = pods.start
	}
	life, cancel := context.WithCancel(s.ctx)
	defer context.AfterFunc(ctx, cancel)() // ctx limits only the login
	p, err := start(life, name)
	if err != nil {
		cancel()
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	l := &link{pipe.Open(life, p.out, p.in, host.Silence, host.WithSums(s.answer)), p.hello, p, cancel}
	s.links.Store(name, l)
	return l, nil
}

func (s *site) answer(ctx context.Context, r pipe.Request) ([]byte, error) {
	if source := s.source.Load(); source != nil {
		return (*source).answer(ctx, r)
	}
	return nil, errors.New("this command sends no run")
}

// peer returns the peer for one directory of the machine.
func (l *link) peer(dir string) host.Peer {
	peer := host.Peer(func(ctx context.Context, r pipe.Request) ([]byte, error) {
		r.Dir = dir
		if r.Name == host.CallSeed {
			return l.Await(ctx, r)
		}
		return l.Call(ctx, r)
	})
	if l.FirstVersion() {
		return peer.WithoutSums()
	}
	return peer
}

// close ends the connection, and returns the error messages of the process if it has failed.
func (l *link) close() error {
	defer l.cancel()
	l.Close()
	if err := l.process.end(); l.process.stderr.String() != "" {
		return err
	}
	return nil
}

// each calls f concurrently with the numbers 0 to n-1, and returns the errors by number.
func each(n int, f func(i int) error) []error {
	errs := make([]error, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { errs[i] = f(i) })
	}
	calls.Wait()
	return errs
}
