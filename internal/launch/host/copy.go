package host

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A Peer sends a request to the other end of a connection, and returns the answer.
type Peer func(context.Context, pipe.Request) ([]byte, error)

// JSON sends body as JSON, and decodes the answer into result, which may be nil.
func (p Peer) JSON(ctx context.Context, name string, body, result any) error {
	text, err := json.Marshal(body)
	if err == nil {
		text, err = p(ctx, pipe.Request{Name: name, Body: text})
	}
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(text, result)
}

// Under returns a peer that prefixes the name of each request.
func (p Peer) Under(prefix string) Peer {
	return func(ctx context.Context, r pipe.Request) ([]byte, error) {
		r.Name = prefix + r.Name
		return p(ctx, r)
	}
}

// AnswerFile answers a CallFile for a path below root, as pull.ReadPart does. If the path ends in a slash, the answer
// lists the directory.
func AnswerFile(root string, r pipe.Request) (text []byte, err error) {
	name := strings.TrimPrefix(r.Name, CallFile)
	if !filepath.IsLocal(name) {
		return nil, fmt.Errorf("%q is not in the run directory", name)
	}
	if !strings.HasSuffix(name, "/") {
		return pull.ReadPart(filepath.Join(root, name), r.Offset, r.Length)
	}
	entries, err := os.ReadDir(filepath.Join(root, name))
	for _, e := range entries {
		text = append(text, e.Name()...)
		if e.IsDir() {
			text = append(text, '/')
		}
		text = append(text, '\n')
	}
	return text, err
}

// WithSums returns a handler that also answers the requests for the checksums of the files that answer serves.
func WithSums(answer pipe.Handler) pipe.Handler {
	return func(ctx context.Context, r pipe.Request) ([]byte, error) {
		name, wantsSum := strings.CutSuffix(r.Name, sumSuffix)
		if !wantsSum {
			return answer(ctx, r)
		}
		sum := sha256.New()
		for done := int64(0); done < r.Offset; done += partBytes {
			part, err := answer(ctx, pipe.Request{Name: name, Dir: r.Dir, Offset: done, Length: int(min(partBytes, r.Offset-done))})
			if err != nil {
				return nil, err
			}
			sum.Write(part)
		}
		return sum.Sum(nil), nil
	}
}

// WithoutSums marks a peer whose program is too old to compute checksums or to list a CallFile. Its files are compared
// by size only.
func (p Peer) WithoutSums() Peer {
	return func(ctx context.Context, r pipe.Request) ([]byte, error) {
		lists := strings.HasPrefix(r.Name, CallFile) && strings.HasSuffix(r.Name, "/")
		if lists || strings.HasSuffix(r.Name, sumSuffix) {
			return nil, nil
		}
		return p(ctx, r)
	}
}

// List returns the entries of a peer's directory.
func List(ctx context.Context, from Peer, dir string) ([]string, error) {
	text, err := from(ctx, pipe.Request{Name: dir})
	names := strings.Fields(string(text))
	if i := slices.IndexFunc(names, func(name string) bool { return !filepath.IsLocal(name) }); i >= 0 {
		return nil, fmt.Errorf("%q is not in the directory %s", names[i], dir)
	}
	return names, err
}

// partialPrefix begins the name of an incomplete copy.
const partialPrefix = ".copy-"

// CopyFile atomically replaces a file by that of a peer, unless they are equal. An interrupted copy resumes.
func CopyFile(ctx context.Context, from Peer, name, path string, show func(Transfer)) error {
	size, err := sizeOf(ctx, from, name)
	if err != nil {
		return err
	}
	if info, err := os.Stat(path); err == nil && info.Size() == size {
		if same, err := isPrefix(ctx, from, name, path); same || err != nil {
			return err
		}
	}
	partial := filepath.Join(filepath.Dir(path), partialPrefix+filepath.Base(path))
	if err := CopyLog(ctx, from, name, partial, true, show); err != nil {
		return err
	}
	return files.Rename(partial, path)
}

// CopyLog extends the copy of a file to which a peer only appends. With verify, it then compares the whole content, and
// replaces a copy that differs.
func CopyLog(ctx context.Context, from Peer, name, path string, verify bool, show func(Transfer)) error {
	for range 2 {
		if err := extend(ctx, from, name, path, show); err != nil || !verify {
			return err
		}
		if same, err := isPrefix(ctx, from, name, path); same || err != nil {
			return err
		}
		if err := files.Remove(path); err != nil {
			return err
		}
	}
	return fmt.Errorf("%s has changed while it was copied", name)
}

// CopyIfLonger is like CopyLog, for a file of which several directories have a version. It keeps the longest.
func CopyIfLonger(ctx context.Context, from Peer, name, path string, show func(Transfer)) error {
	size, err := sizeOf(ctx, from, name)
	if err != nil {
		return err
	}
	if info, err := os.Stat(path); err == nil && info.Size() > size {
		return nil
	}
	return CopyLog(ctx, from, name, path, true, show)
}

// isPrefix reports whether a peer's file begins with the content of a local file.
func isPrefix(ctx context.Context, from Peer, name, path string) (bool, error) {
	f, err := files.OpenStored(path)
	if err != nil {
		return false, err
	}
	defer f.Close() // it is only read
	sum := sha256.New()
	size, err := io.Copy(sum, f)
	if err != nil {
		return false, err
	}
	want, err := from(ctx, pipe.Request{Name: name + sumSuffix, Offset: size})
	return want == nil || bytes.Equal(want, sum.Sum(nil)), err
}

func sizeOf(ctx context.Context, from Peer, name string) (int64, error) {
	text, err := from(ctx, pipe.Request{Name: name})
	if err != nil {
		return 0, err
	}
	size, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("the size of %s: %w", name, err)
	}
	return size, nil
}

// resumeAt returns the length of a partial copy, or 0 if its last bytes differ from those of the peer's file. That
// happens after a power failure at either end.
func resumeAt(ctx context.Context, from Peer, name string, partial *os.File) (int64, error) {
	size, err := partial.Seek(0, io.SeekEnd)
	if size == 0 || err != nil {
		return 0, err
	}
	tail := make([]byte, min(size, tailBytes))
	offset := size - int64(len(tail))
	if _, err := partial.ReadAt(tail, offset); err != nil {
		return 0, err
	}
	want, err := from(ctx, pipe.Request{Name: name, Offset: offset, Length: len(tail)})
	if err != nil || bytes.Equal(tail, want) {
		return size, err
	}
	return 0, partial.Truncate(0)
}

const (
	tailBytes     = 256
	partBytes     = 1 << 20
	partsInFlight = 8 // enough for a link with high latency
)

// extend appends to path what it lacks of a file that a peer serves as in pull.ReadPart.
func extend(ctx context.Context, from Peer, name, path string, show func(Transfer)) (err error) {
	size, err := sizeOf(ctx, from, name)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	f, err := files.OpenStoredFile(path, os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Sync(), f.Close()) }()
	done, err := resumeAt(ctx, from, name, f)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var pending []func() ([]byte, error)
	for asked := done; done < size; pending = pending[1:] {
		for ; asked < size && len(pending) < partsInFlight; asked += partBytes {
			r := pipe.Request{Name: name, Offset: asked, Length: int(min(partBytes, size-asked))}
			part := sync.OnceValues(func() ([]byte, error) { return from(ctx, r) })
			go part()
			pending = append(pending, part)
		}
		part, err := pending[0]()
		if err == nil && int64(len(part)) != min(partBytes, size-done) {
			err = fmt.Errorf("%s has changed while it was copied", name)
		}
		if err == nil {
			_, err = f.WriteAt(part, done)
		}
		if err != nil {
			return err
		}
		done += int64(len(part))
		show(Transfer{filepath.Base(name), done, size})
	}
	return nil
}
