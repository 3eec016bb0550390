package inbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// The requests that a server answers. Each name is followed by the number of a batch.
const (
	askFind   = "find/"   // describes the block that has the batch
	askAwait  = "await/"  // likewise, but waits for that block for at most longestAwait
	askVerify = "verify/" // is like askAwait, but verifies the block and its programs first
	askBlock  = "block/"  // returns a part of the block that begins with the batch
)

const (
	longestAwait = 100 * time.Millisecond
	partBytes    = 4 << 20
)

// A Server lets the mirrors of other machines copy from a store. It is safe for concurrent use.
type Server struct {
	*Store
	Layout *batches.Layout
}

// Answer answers the request of a mirror. The error wraps fs.ErrNotExist if the store lacks the batch.
func (s Server) Answer(ctx context.Context, name string, offset int64, length int) ([]byte, error) {
	kind, digits, _ := strings.Cut(name, "/")
	ask, isPart := kind+"/", 0 <= length && length <= partBytes
	if isPart && (ask == askProgram || ask == askProgramBytes) {
		return s.answerProgram(ask, digits, offset, length)
	}
	number, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || !isPart {
		return nil, fmt.Errorf("invalid request for %d bytes of %q of the feed", length, name)
	}
	var found entry
	switch ask {
	case askBlock:
		return pull.ReadPart(s.path(number), offset, length)
	case askFind:
		found, err = s.find(number)
	case askAwait, askVerify:
		ctx, cancel := context.WithTimeout(ctx, longestAwait)
		defer cancel()
		found, err = s.await(ctx, number)
	default:
		err = fmt.Errorf("invalid request for %q of the feed", name)
	}
	if ask == askVerify && err == nil {
		_, err = s.read(found, s.Layout)
	}
	if fault, ok := errors.AsType[*faultError](err); ok {
		if fault.path == s.path(number) && !found.Has(number) { // nobody knows where a block with a corrupt header ends
			found.Header = batches.Header{First: number, End: number + 1}
		}
		if found.Has(number) {
			found.Fault, err = fault.text, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(found)
}

// AnswerDurably is Answer for the writer's store. No block leaves that before it is on the disk. After a power failure,
// the writer could otherwise give new batches the numbers of batches that other machines have trained on.
func (s Server) AnswerDurably(ctx context.Context, name string, offset int64, length int) ([]byte, error) {
	digits, isBlock := strings.CutPrefix(name, askBlock)
	if first, err := strconv.ParseUint(digits, 10, 64); isBlock && err == nil && offset == 0 {
		f, err := files.OpenStoredFile(s.path(first), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(f.Sync(), f.Close(), files.SyncDir(s.dir)); err != nil {
			return nil, err
		}
	}
	return s.Answer(ctx, name, offset, length)
}
