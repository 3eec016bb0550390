// Package pull copies checkpoints from a running node to another machine. The node serves requests with [Answer]; [Newest] reads and
// verifies its checkpoints as if they were on a local disk.
package pull

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
)

// Requests are for parts of files, like those for data. A directory name ends in a slash, and the answer lists its entries, one per line. A
// request for zero bytes of a file returns its size.
const prefix = "checkpoints/"

// served matches the paths that a node serves: its checkpoint directory, a run in it, a checkpoint, and its files.
var served = regexp.MustCompile(`^([0-9a-f]{16}/([0-9]{12}/([a-z]+\.(json|safetensors))?)?)?$`)

// Answer answers a request for checkpoints in dir. ok is false if the request is for something else.
func Answer(dir string, r rpc.PartRequest) (blob []byte, ok bool, err error) {
	path, ok := strings.CutPrefix(r.Name, prefix)
	if !ok {
		return nil, false, nil
	}
	if !served.MatchString(path) {
		return nil, true, fmt.Errorf("%q is not part of a checkpoint", path)
	}
	name := filepath.Join(dir, filepath.FromSlash(path))
	if path == "" || strings.HasSuffix(path, "/") {
		blob, err = list(name)
	} else {
		blob, err = read(name, r.Offset, r.Length)
	}
	return blob, true, err
}

func list(dir string) (blob []byte, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		blob = append(append(blob, e.Name()...), '\n')
	}
	return blob, err
}

func read(name string, offset int64, length int) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if length == 0 {
		info, err := f.Stat()
		if err != nil {
			return nil, err
		}
		return strconv.AppendInt(nil, info.Size(), 10), nil
	}
	blob := make([]byte, length)
	n, err := f.ReadAt(blob, offset)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return blob[:n], err
}

// Newest returns the latest valid state of a run that the node at addr has on disk, and the corrupt checkpoints that it skipped. The error
// wraps checkpoint.ErrNone if there is none.
func Newest(ctx context.Context, client *rpc.Client, addr string, fingerprint [32]byte) (*checkpoint.Snapshot, []checkpoint.Skipped, error) {
	n := &node{ctx: ctx, client: client, addr: addr}
	store, err := checkpoint.Open(n, ".")
	if err != nil {
		return nil, nil, err
	}
	snap, skipped, err := store.Latest(fingerprint)
	if n.failed != nil { // the store would mistake a broken connection for corruption, and return an older state
		return nil, nil, n.failed
	}
	return snap, skipped, err
}

// node is a read-only file system on the disk of another node.
type node struct {
	checkpoint.FS // nil: a store that is only read calls no other method
	ctx           context.Context
	client        *rpc.Client
	addr          string
	failed        error // the first error other than a missing file
}

const (
	silence    = 10 * time.Second // of a node that is asked
	maxListing = 1 << 20          // bytes
)

func (n *node) call(name string, offset int64, length int, limit int64) ([]byte, error) {
	name = prefix + strings.TrimPrefix(filepath.ToSlash(name), "./")
	b, err := n.client.Part(n.ctx, n.addr, rpc.PartRequest{Name: name, Offset: offset, Length: length}, limit, silence)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && n.failed == nil {
		n.failed = err
	}
	return b, err
}

// ReadDir implements checkpoint.FS.
func (n *node) ReadDir(path string) ([]string, error) {
	if path = filepath.ToSlash(path) + "/"; path == "./" {
		path = ""
	}
	b, err := n.call(path, 0, 0, maxListing)
	return strings.Fields(string(b)), err
}

// Open implements checkpoint.FS.
func (n *node) Open(path string) (io.ReadCloser, int64, error) {
	b, err := n.call(path, 0, 0, maxListing)
	if err != nil {
		return nil, 0, err
	}
	size, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil {
		return nil, 0, fmt.Errorf("the size of %s on %s: %w", path, n.addr, err)
	}
	return &file{node: n, path: path, size: size}, size, nil
}

// file reads a file of a node in parts.
type file struct {
	node       *node
	path       string
	size, read int64
	part       []byte // received but not read yet
}

func (f *file) Read(b []byte) (int, error) {
	if len(f.part) == 0 {
		if f.read == f.size {
			return 0, io.EOF
		}
		part, err := f.node.call(f.path, f.read, int(min(rpc.MaxPart, f.size-f.read)), rpc.MaxPart)
		if err == nil && len(part) == 0 {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return 0, err
		}
		f.part = part
		f.read += int64(len(part))
	}
	k := copy(b, f.part)
	f.part = f.part[k:]
	return k, nil
}

func (f *file) Close() error { return nil }
