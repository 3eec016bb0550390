// Package pull defines the payloads that a running node serves by name, and copies them from such a node. They all travel as parts of
// files (rpc.PartRequest), so the names are part of the protocol.
package pull

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"strings"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
)

// Payload is something that a node serves.
type Payload struct {
	Name    string        // for a directory of payloads, the prefix of their names, which ends in a slash
	Limit   int64         // of an answer, in bytes, if the request has no length
	Silence time.Duration // longest pause within an answer
}

// The payloads. Any other name is that of a file of the dataset, which contains a slash or an extension.
var (
	// Invitation is an agent.Invitation as JSON.
	Invitation = Payload{"invitation", 64 << 20, 3 * time.Second}
	// Callback makes the node connect to the addresses in the rest of the name, and describes the outcome as JSON.
	Callback = Payload{"callback/", 1 << 16, 6 * time.Second}
	// Large is a dummy payload. It fills packets of the largest size, and so tests the MTU of a path.
	Large = Payload{"large", 1 << 16, 2 * time.Second}
	// Scores holds the scores of the final model as JSON, under the hexadecimal run fingerprint. The payload is empty
	// until the scores are computed. A name below the fingerprint has the answers that the node has generated; its
	// offsets count answers, not bytes.
	Scores = Payload{"scores/", 16 << 20, 10 * time.Second}
	// Start holds the initial state of a fork: see swarm.State.Answer. Offsets count pieces.
	Start = Payload{"start/", 256 << 20, 30 * time.Second}
	// Features are the cached features of a frozen backbone. Offsets count samples.
	Features = Payload{"features", 0, 3 * time.Second}
	// Samples holds the microbatches that the node lends to others: see step.Task.Lend and [Compress].
	Samples = Payload{"samples/", 0, 5 * time.Second}
	// Feed holds the batches of the feed: see inbox.Store.Answer.
	Feed = Payload{"feed/", 1 << 30, 10 * time.Second}
	// History holds the payloads of agent.Past, each of which defines what its offsets count.
	History = Payload{"past/", 64 << 20, 30 * time.Second}
	// Checkpoints is the checkpoint directory: see [Answer].
	Checkpoints = Payload{"checkpoints/", 1 << 20, 10 * time.Second}
	// Data holds the files of the dataset. Whole files are sent as they are; for parts, see [Compress].
	Data = Payload{"", 1 << 30, 3 * time.Second}
)

// Of returns the payload that a request names and, if that is a directory, the rest of the name.
func Of(name string) (p Payload, rest string) {
	all := []Payload{Invitation, Callback, Large, Scores, Start, Features, Samples, Feed, History, Checkpoints}
	for _, p := range all {
		if rest, ok := strings.CutPrefix(name, p.Name); ok && (rest == "" || strings.HasSuffix(p.Name, "/")) {
			return p, rest
		}
	}
	return Data, name
}

// Join returns a payload within a directory.
func (p Payload) Join(name string) Payload {
	p.Name += name
	return p
}

// Get copies at most length bytes from an offset of the payload, from the node at addr. A length of 0 leaves the size to that node. The
// caller must verify the answer. The error wraps fs.ErrNotExist if the node does not have the payload.
func (p Payload) Get(ctx context.Context, c *rpc.Client, addr string, offset int64, length int) ([]byte, error) {
	return c.Part(ctx, addr, rpc.PartRequest{Name: p.Name, Offset: offset, Length: length}, cmp.Or(int64(length), p.Limit), p.Silence)
}

// NewReader reads a payload from its start, in parts of at most size bytes. part fills dst from an offset, and returns 0 at the end.
func NewReader(size int, part func(offset int64, dst []byte) (int, error)) io.Reader {
	return bufio.NewReaderSize(&reader{part: part, size: size}, size)
}

type reader struct {
	part   func(offset int64, dst []byte) (int, error)
	size   int
	offset int64
}

func (r *reader) Read(b []byte) (int, error) {
	n, err := r.part(r.offset, b[:min(len(b), r.size)])
	r.offset += int64(n)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}
