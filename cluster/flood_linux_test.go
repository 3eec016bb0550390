package cluster

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/otherpeer"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
)

// Streams of an unauthenticated peer fill the memory for those whose senders have not shown the secret yet.
func TestLargeStreamsOfAnUnauthenticatedPeerDontKeepMembersOut(t *testing.T) {
	t.Parallel()
	from := otherpeer.Dialer(t)
	log := &testlog.Text{}
	cfg := quick("a")
	cfg.StreamTimeout = time.Minute // they stay
	cfg.Secret, cfg.Log = []byte("sesame"), slog.New(slog.NewTextHandler(log, nil))
	a := start(t, cfg)
	const encrypted, size = 10, 16<<20 - 5                                                               // with its head, a quarter of what a node holds
	message := binary.BigEndian.AppendUint32(append(appendLabel(nil, wireLabel("")), encrypted), size+1) // never complete
	message = append(message, bytes.Repeat([]byte("x"), size)...)
	for range 4 {
		conn, err := from.Dial("tcp", a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.Write(message) // an error means that the node has closed it, which is right
	}
	for _, name := range []string{"b", "c", "d"} {
		cfg = quick(name, a.Addr())
		cfg.Secret = []byte("sesame")
		eventually(t, "a and "+name+" see each other", everyoneSees(a, start(t, cfg)))
	}
	if n := strings.Count(log.String(), "state size"); n != 1 {
		t.Errorf("%d lines about the size of the streams, want 1:\n%s", n, log.String())
	}
}
