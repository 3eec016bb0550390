package cluster

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/testlog"
)

func TestBothNodesSayWhichReleaseIsOlder(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		label, says string
	}{
		{"dlnode/", "the peer runs an older release of dlnode than this node"}, // the first release
		{"dlnode/red", "the peer runs an older release"},
		{fmt.Sprintf("dlnode/%d/", Protocol-1), "the peer runs an older release"},
		{fmt.Sprintf("dlnode/%d/", Protocol+1), "the peer runs a newer release"},
		{wireLabel("blue"), "another run or cluster"},
		{"consul", "the peer is not dlnode"},
	} {
		t.Run(c.label, func(t *testing.T) {
			t.Parallel()
			// Another program calls a node.
			log := &testlog.Text{}
			cfg := quick("a")
			cfg.Log = slog.New(slog.NewTextHandler(log, nil))
			a := start(t, cfg)
			conn, err := net.Dial("tcp", a.Addr())
			if err != nil {
				t.Fatal(err)
			}
			conn.SetDeadline(time.Now().Add(busy))
			conn.Write(appendLabel(nil, c.label))
			if answer, _ := io.ReadAll(conn); string(answer) != string(appendLabel(nil, wireLabel(""))) { // the end may be a reset
				t.Errorf("a caller with label %q got %q", c.label, answer)
			}
			conn.Close()
			eventually(t, "a line about "+c.label, func() bool { return strings.Contains(log.String(), c.says) })

			// A node calls it.
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			go func() {
				for {
					conn, err := l.Accept()
					if err != nil {
						return
					}
					conn.Write(appendLabel(nil, c.label))
					io.CopyN(io.Discard, conn, 20)
					conn.Close()
				}
			}()
			cfg = quick("b", l.Addr().String())
			cfg.Wait = true
			b := start(t, cfg)
			eventually(t, "b has an answer", func() bool { return len(b.Status().Failed) > 0 })
			expired, cancel := context.WithCancel(t.Context())
			cancel()
			if err := b.Joined(expired); err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("joining a node with label %q: %v, want %q", c.label, err, c.says)
			}
		})
	}
}

func TestTheLabelIsNotSentInClear(t *testing.T) {
	if wire := wireLabel("a customer's name"); strings.Contains(wire, "customer") || wire == wireLabel("another") {
		t.Errorf("the label is sent as %q", wire)
	}
}

// A cluster changes its secret: each step, with a mixture of nodes before and after it.
func TestASecretIsChangedWithoutAStop(t *testing.T) {
	t.Parallel()
	steps := [][]string{{"old"}, {"old", "new"}, {"new", "old"}, {"new"}}
	for i := range steps[1:] {
		var nodes []*node
		for k, secrets := range [][]string{steps[i], steps[i+1]} {
			cfg := quick(fmt.Sprintf("n%d", k))
			if k > 0 {
				cfg.Join = []string{nodes[0].Addr()}
			}
			cfg.Secret, cfg.Label = []byte(secrets[0]), "run-1"
			for _, s := range secrets[1:] {
				cfg.Accept = append(cfg.Accept, []byte(s))
			}
			nodes = append(nodes, start(t, cfg))
		}
		eventually(t, fmt.Sprintf("nodes with %q and %q see each other", steps[i], steps[i+1]), everyoneSees(nodes...))
	}
}
