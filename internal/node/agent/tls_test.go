package agent

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/net/mutualtls"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/ports"
)

// recorder passes TCP connections on and keeps what they carry.
type recorder struct {
	l     net.Listener
	to    string
	tasks sync.WaitGroup

	mu    sync.Mutex
	bytes bytes.Buffer
}

func record(t *testing.T) *recorder {
	t.Helper()
	l := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	r := &recorder{l: l, to: ports.Reserve(t)}
	r.tasks.Go(r.accept)
	t.Cleanup(func() { l.Close(); r.tasks.Wait() })
	return r
}

func (r *recorder) accept() {
	for {
		from, err := r.l.Accept()
		if err != nil {
			return
		}
		to, err := net.Dial("tcp", r.to)
		if err != nil {
			from.Close()
			continue
		}
		for _, p := range [][2]net.Conn{{from, to}, {to, from}} {
			r.tasks.Go(func() {
				io.Copy(io.MultiWriter(p[1], r), p[0]) // an error means that a node has closed the connection
				p[0].Close()
				p[1].Close()
			})
		}
	}
}

func (r *recorder) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bytes.Write(b)
}

// commonest returns the share of the byte value that is most frequent. It is 1/256 of random bytes. Numbers in clear have many
// zeros, and many bytes with the sign and exponent of others.
func commonest(b []byte) float64 {
	var count [256]int
	for _, x := range b {
		count[x]++
	}
	return float64(slices.Max(count[:])) / float64(len(b))
}

func TestTrafficWithASecretShowsNoNameAndNoNumber(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	task := smallTask(t)
	want := fitted(t, task)
	for _, secret := range []string{"", "a secret for a test"} {
		f := newCluster(t, task)
		wire := record(t)
		a := f.config("dromedary", "", 2)
		a.GRPC, a.AdvertiseGRPC = wire.to, wire.l.Addr().String() // there is no unix socket for that address
		a.Gossip.Secret = []byte(secret)
		b := f.config("capercaillie", "", 2)
		b.Gossip.Secret = []byte(secret)
		f.run(t.Context(), a, b)
		f.checkFinished(want)
		wire.mu.Lock()
		all := wire.bytes.Bytes()
		named := bytes.Contains(all, []byte("dromedary")) || bytes.Contains(all, []byte("capercaillie"))
		if share := commonest(all); len(all) < 100_000 || named != (secret == "") || (share > 0.01) != (secret == "") {
			t.Errorf("secret %q: %d bytes, names in them: %v, share of the commonest value %.4f", secret, len(all), named, share)
		}
		wire.mu.Unlock()
	}
}

func TestUnauthenticatedPeersAreRejectedByANodeThatTrains(t *testing.T) {
	t.Parallel()
	task := smallTask(t)
	want := fitted(t, task)
	f := newCluster(t, task)
	grpc := ports.Reserve(t)
	a := f.config("a", "", 1)
	a.GRPC, a.Gossip.Secret = grpc, []byte("a secret for a test")
	a.Stay = true // the run may end before the calls
	running, stop := context.WithCancel(context.Background())
	defer stop()
	f.start(running, a)
	f.awaitSeed()
	for _, secret := range []string{"", "another secret"} {
		cfg := rpc.ClientConfig{CallTimeout: busy}
		if secret != "" {
			var err error
			if cfg.TLS, err = mutualtls.Config([]byte(secret)); err != nil {
				t.Fatal(err)
			}
		}
		c := rpc.NewClient(cfg)
		page, err := c.Status(t.Context(), grpc)
		if wire.KindOf(err) != wire.Refused {
			t.Errorf("secret %q: status %q, %v", secret, page, err)
		}
		c.Close()
	}
	f.until("the end of the run", func() bool { return f.reported("the run is finished") })
	stop()
	f.wg.Wait()
	f.checkFinished(want)
}

func TestWithoutASecretOtherMachinesCantReachTheServer(t *testing.T) {
	f := newCluster(t, smallTask(t))
	for _, grpc := range []string{"0.0.0.0:0", ":0", "[::]:0"} {
		c := f.config("a", "", 1)
		c.GRPC = grpc
		_, err := f.runHere(t.Context(), c)
		if !errors.As(err, new(*run.ConfigError)) || !strings.Contains(err.Error(), "needs a secret") {
			t.Errorf("gRPC server on %q without a secret: %v", grpc, err)
		}
		c.Gossip.Insecure = true
		if _, err := c.withDefaults(); err != nil {
			t.Errorf("gRPC server on %q, insecure: %v", grpc, err)
		}
	}
}
