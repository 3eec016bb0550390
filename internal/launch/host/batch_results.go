package host

import (
	"context"
	"strings"

	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/outbox"
	"github.com/dlnode/dlnode/internal/node/pull"
)

// The calls for the files that the logs of batches name.
const (
	callResults     = "results/"         // followed by the name of a file, which pull.ReadPart reads
	callDropResults = "results-received" // the name of the last file that is no longer needed
)

// CopyResults copies a file of results from a machine. Its reader verifies it.
func CopyResults(ctx context.Context, from Peer, name string, to outbox.Results) error {
	return to.Put(name, pull.NewReader(partBytes, func(offset int64, dst []byte) (int, error) {
		part, err := from(ctx, pipe.Request{Name: callResults + name, Offset: offset, Length: len(dst)})
		return copy(dst, part), err
	}))
}

// DropResults deletes a machine's files of results up to a name, and that one.
func DropResults(ctx context.Context, at Peer, last string) error {
	return at.JSON(ctx, callDropResults, last, nil)
}

func isForResults(r pipe.Request) bool {
	return strings.HasPrefix(r.Name, callResults) || r.Name == callDropResults
}

func answerResults(results outbox.Results, r pipe.Request) ([]byte, error) {
	if r.Name == callDropResults {
		return answerJSON(r, func(last string) (any, error) { return nil, results.DropThrough(last) })
	}
	path, err := results.Path(strings.TrimPrefix(r.Name, callResults))
	if err != nil {
		return nil, err
	}
	return pull.ReadPart(path, r.Offset, r.Length)
}
