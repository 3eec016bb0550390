package host

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// Serve answers a client until its connection ends. It then completes the changes of directories that have begun.
func Serve(ctx context.Context, cfg Config, in io.Reader, out io.Writer) error {
	hello, err := json.Marshal(Hello{Protocol: Protocol, Release: cfg.Node.Version, Instance: cfg.instance(), Mortal: cfg.Mortal})
	if err == nil {
		_, err = fmt.Fprintf(out, "\n%s%s\n", Greeting, hello)
	}
	if err != nil {
		return err
	}
	s := &server{Config: cfg, sessions: map[string]*session{}}
	s.mu.Lock() // calls wait until the connection is stored
	s.conn = pipe.Open(ctx, in, out, Silence, WithSums(s.answer))
	s.mu.Unlock()
	<-s.conn.Done()
	s.mu.Lock() // these locks are never released, so that no further change begins
	for _, one := range s.sessions {
		one.mu.Lock()
	}
	return nil
}

// instance identifies a running host and the user's home on it. Hosts that are cloned from one image share their names
// and machine IDs, but not the ID of their boot. It returns "" in a pod, and if the system has no such ID.
func (cfg Config) instance() string {
	home, err := filepath.Abs(string(cfg.Dir))
	if boot := proc.BootID(); boot != "" && cfg.Reached != "" && err == nil {
		return boot + " " + home
	}
	return ""
}

// server holds the state of one call of Serve.
type server struct {
	Config
	mu       sync.Mutex
	conn     *pipe.Conn
	sessions map[string]*session // by pipe.Request.Dir
}

func (s *server) answer(ctx context.Context, r pipe.Request) ([]byte, error) {
	if r.Name == CallList {
		return answerJSON(r, func(any) (any, error) { return s.Dir.list(ctx, "") })
	}
	if r.Dir != "" && !filepath.IsLocal(r.Dir) {
		return nil, fmt.Errorf("%q is not the directory of a run", r.Dir)
	}
	return s.session(r.Dir).answer(ctx, r)
}

func (s *server) session(dir string) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sessions[dir] == nil {
		one := &session{Config: s.Config, client: s.conn.Call, abortSeed: func() {}}
		if dir != "" {
			one.Dir, one.parent = Dir(s.Dir.path(dir)), s.Dir
		}
		s.sessions[dir] = one
	}
	return s.sessions[dir]
}

func (s *session) answer(ctx context.Context, r pipe.Request) ([]byte, error) {
	p, name := pull.Of(r.Name)
	if isJournal := r.Name == callJournal; isJournal || p == pull.Checkpoints {
		begins := (isJournal && r.Length == 0) || (!isJournal && isListing(name))
		if text, ok, err := s.answerFromMemory(ctx, r, begins); ok {
			return text, err
		}
	}
	if strings.HasPrefix(r.Name, CallFile) {
		return AnswerFile(string(s.Dir.run()), r)
	}
	if p == pull.Checkpoints {
		return s.copied.answer(s.Dir.run().Checkpoints(), name, r)
	}
	switch r.Name {
	case CallPoll:
		return answerJSON(r, func(p Poll) (any, error) { return s.poll(ctx, p) })
	case CallSeed:
		return answerJSON(r, func(seed Seed) (any, error) { return nil, s.seed(ctx, seed) })
	case CallStatus:
		return answerJSON(r, func(any) (any, error) { return s.status(ctx) })
	case CallProbe:
		return answerJSON(r, func(p parts.Probe) (any, error) { return probe(ctx, p), nil })
	case CallTakeOver:
		return answerJSON(r, func(t TakeOver) (any, error) { return nil, s.takeOver(ctx, t) })
	case CallRemove:
		return answerJSON(r, func(removal Removal) (any, error) { return s.remove(ctx, removal) })
	}
	o, err := s.Dir.orders()
	if err != nil {
		return nil, err
	}
	return cmp.Or(o, &Orders{}).work().answer(ctx, s.Dir.run(), r)
}

// answerFromMemory passes a request for the checkpoints or the journal to a keeper that has more than the disk. It
// reports false if the disk has to answer. begins is true for the first request of a copy.
func (s *session) answerFromMemory(ctx context.Context, r pipe.Request, begins bool) (_ []byte, ok bool, _ error) {
	if begins {
		var v keeperView
		err := s.Dir.askKeeper(ctx, keeperReport, noLines, &v)
		s.inMemory.Store(err == nil && v.InMemory)
	}
	if !s.inMemory.Load() {
		return nil, false, nil
	}
	text, err := s.Dir.callKeeper(ctx, r)
	return text, !errors.Is(err, pipe.ErrLost), err // a keeper ends once the disk has taken all
}

// answerJSON answers Peer.JSON.
func answerJSON[T any](r pipe.Request, answer func(T) (any, error)) ([]byte, error) {
	var body T
	if err := json.Unmarshal(r.Body, &body); err != nil {
		return nil, err
	}
	result, err := answer(body)
	if err != nil {
		return nil, err
	}
	return json.Marshal(result)
}
